//! Resolves host names without the C library's name service modules.
//!
//! A static glibc loads the host's modules, and with them a second C library, which crashes the process on other
//! distributions. A binary that links this crate uses the functions in [`exports`] instead of glibc's, also in its
//! dependencies. They read `/etc/hosts`, `/etc/resolv.conf` and `/etc/passwd`, and ignore `/etc/nsswitch.conf`.

#![cfg(target_env = "gnu")]

mod dns;
mod exchange;
mod exports;
mod lookup;
