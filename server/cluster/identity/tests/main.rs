//! Logins, tokens and certificates, with files, a provider and clients of their own on this machine.

mod certificates;
mod common;
#[allow(dead_code, reason = "logins of browsers, in the gateway's tests, need more of it")]
mod issuer;
mod logins;
mod memory_store;
mod oauth;
mod replication;
mod tokens;
