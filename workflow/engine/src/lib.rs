//! The workflow engine: a state machine that processes commands and produces records and effects. Its state is in
//! tables.
//!
//! The engine is deterministic. It does not use disks, sockets, threads, clocks or random numbers; the caller provides
//! the time in epoch ms. Live processing, replay and followers use the same appliers. Uncommitted changes can be undone
//! with the undo log of the tables.

mod active_elements;
mod answer;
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
mod input_collections;
mod instance;
mod keys;
pub mod limits;
mod log;
mod processor;
pub mod state;
mod streams;
pub mod table;

pub use command::{Command, Processed};
pub use config::EngineConfig;
pub use effects::{Effect, Effects, SendFrame};
pub use engine::{
    ApplyError, Engine, InstanceEvents, MemoryLimits, Pending, QueryError, QueryResult, Spilling, StateCheck,
    StateCheckpointLoader, StateLoader, instance_of_row,
};
pub use tidemill_feel::budget::Reading;
