//! Tests of the backup store in a local directory, without a broker.

mod archive;
mod clocks;
mod corruption;
mod deletion;
mod folders;
mod forks;
mod log;
mod scrub;
mod standby;
