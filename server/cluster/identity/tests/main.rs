//! Tests of passwords, tokens and certificates, with temporary files and a mock provider on loopback.

mod certificates;
mod common;
#[allow(dead_code, reason = "the gateway's tests of browser logins use the rest")]
mod issuer;
mod logins;
mod memory_store;
mod oauth;
mod replication;
mod tokens;
