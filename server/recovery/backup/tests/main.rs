//! Backups of a log in a folder, without a broker.

mod archive;
mod corruption;
mod folders;
mod log;
mod standby;
