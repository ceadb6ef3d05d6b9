//! Portable types and limits that all layers share.
//!
//! This crate makes no system calls. It is the only part of `core/` that `workflow/` may use. The
//! runtime, `tidemill-core`, re-exports its modules for the other layers.

pub mod alloc_counter;
mod error;
pub mod huge_pages;
pub mod ids;
pub mod invariant;
pub mod level;
pub mod limits;
pub mod message_pack;
pub mod random;
mod responses;
pub mod running_step;
pub mod text;

pub use error::{Cause, ContextError, ErrorContext, InvalidValue};
pub use responses::Omissible;
