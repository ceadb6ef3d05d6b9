//! Differential tests that compare `tidemill-raft` with raft-rs. This library is empty; the tests are in
//! `tests/oracle.rs`.
