//! Socket options.

use std::os::fd::AsFd;
use std::time::Duration;

/// Closes a TCP connection whose peer has not read or acknowledged the sent data for this long.
pub fn limit_unread_time(socket: &impl AsFd, time: Duration) {
    // If the socket is already closed, the first read reports it.
    let _ = socket2::SockRef::from(socket).set_tcp_user_timeout(Some(time));
}
