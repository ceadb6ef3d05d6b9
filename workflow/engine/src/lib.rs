//! The workflow engine: a deterministic state machine that executes BPMN processes.
//!
//! On the leader, [`Engine::process`] turns a [`Command`] into the records of one log entry and into [`Effects`], such
//! as responses and pushed jobs. Followers and log replay pass those records to [`Engine::apply`]. Both paths run the
//! same appliers, so they produce the same [`state`]. An undo log allows uncommitted entries to be rolled back.
//!
//! The engine does not use disks, sockets, threads, clocks or random numbers. `tidemill-partition` owns one engine per
//! replica, performs all I/O, and provides the time in milliseconds since the Unix epoch. `docs/internals/engine.md`
//! explains the design.

mod active_elements;
mod answer;
#[cfg(not(panic = "unwind"))]
compile_error!(
    "the engine uses unwinding as control flow, so it needs `panic = \"unwind\"`; see docs/architecture.md"
);

mod applier;
mod awaiting_clients;
mod backlog;
mod behavior;
mod bpmn;
mod buffers;
mod command;
mod config;
mod context;
mod definition;
mod deployment;
mod document_order;
mod effects;
mod engine;
mod expression;
mod failure;
mod growth;
mod inbox;
mod input_collections;
mod instance;
mod job_limits;
mod keys;
pub mod limits;
mod log;
mod loops;
mod plan;
pub mod positions;
mod processor;
pub mod state;
mod streams;
pub mod table;
mod unwind;
mod work_limits;
mod workers;

pub use backlog::{Arrival, Gate, HeldCommand};
pub use command::{Blocked, Command, Entry, Processed};
pub use config::{EngineConfig, OnlineConfig};
pub use definition::{CompiledModel, MissingModel, ModelSource};
pub use deployment::ParsedDeployment;
pub use effects::{Effect, Effects, SendFrame};
pub use engine::{
    ApplyError, Engine, InstanceEvents, MemoryLimits, Pending, QueryError, QueryResult, Spilling, StateCheck,
    StateCheckpointLoader, StateLoader, event_of_row, instance_of_row, step_fingerprint,
};
pub use job_limits::stored::has_host_limits;
pub use tidemill_feel::budget::Reading;
pub use work_limits::WorkLimits;
