//! All tests of this crate in one program: `cargo test -p tidemill-gateway http::` runs those of one file.

mod audit;
mod code_login;
mod common;
mod guard;
mod http;
mod identity;
mod ids;
mod jobs;
mod matrix;
#[path = "../../../cluster/identity/tests/memory_store.rs"]
mod memory_store;
mod rest;
mod sessions;
mod unary;
mod vigil;
