//! Tests of the backup store in a local directory, without a broker.

mod archive;
mod corruption;
mod folders;
mod log;
mod standby;
