//! Tools that test a broker from the outside.
//!
//! The [`load`] module is the load generator behind `tidemill load`. The [`linear`] module is a linearizability checker
//! for the results that clients observe, which the simulator also uses. The tests of this crate enforce the project's
//! style rules for source files and documentation.

pub mod linear;
pub mod load;
