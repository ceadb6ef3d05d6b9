//! The load generator. It deploys a process, creates instances, completes their jobs, measures latencies, and checks
//! that every acknowledged instance completes exactly once. It uses the Zeebe gateway protocol, so it can measure any
//! gateway of that kind.
//!
//! ```text
//!  pacer (thread, open loop) ─ due times ─▶ creator ─ CreateProcessInstance[WithResult] ─▶ gateway
//!                                             ▲ latency from the due time                     │
//!  ledger: acknowledged, completed, twice ◀───┴───────── worker ◀── jobs (stream or poll) ────┘
//! ```
//!
//! Everything runs on one thread (`tokio` current-thread), which needs little CPU time and no locks.

mod calls;
mod creator;
mod deployment;
mod direct;
mod error;
mod history;
mod latency;
mod ledger;
mod options;
pub mod order;
pub mod pacer;
mod report;
mod rest;
mod run;
mod searches;
mod steps;
mod stop;
mod variables;
mod verification;
mod worker;

pub use error::LoadError;
pub use latency::Latency;
pub use options::{Connector, LoadOptions, Mode, WorkerMode, Workload};
pub use report::Report;
pub use run::{VERIFYING, run};
