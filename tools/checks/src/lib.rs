//! Checks that are independent of the broker's code.
//!
//! [`linear`] is a linearizability checker for the results that the clients of the load generator and the simulator observe.
//! The tests of this crate enforce the project's style rules for source files and documentation.

pub mod linear;
