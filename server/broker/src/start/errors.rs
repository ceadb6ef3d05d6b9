//! Errors that several steps of the start share.

use std::fmt::Display;
use std::net::SocketAddr;

use tidemill_core::exit::{ExitCode, Fatal};

pub(super) fn no_thread(name: &str, error: &std::io::Error) -> Fatal {
    let reason = format!(
        "cannot start a thread ({name}): {error}; raise `ulimit -u`, or LimitNPROC and TasksMax in the systemd unit"
    );
    Fatal::new(ExitCode::Machine, reason)
}

pub(super) fn unusable(reason: impl ToString) -> Fatal {
    Fatal::new(ExitCode::DataDirectory, reason.to_string())
}

pub(super) fn no_peer_port(address: SocketAddr, error: impl Display) -> Fatal {
    Fatal::new(
        ExitCode::Port,
        format!("cannot listen on {address}: {error}; choose another address with --peer-addr"),
    )
}

/// A signal has interrupted the start.
pub(super) fn interrupted() -> Fatal {
    Fatal::new(ExitCode::Success, "stopped before startup completed")
}
