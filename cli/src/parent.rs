//! Stops a broker when the process that started it is gone.

use std::time::Duration;

use rustix::fs::{FileType, fstat};
use rustix::process::{Signal, getpid, getppid, kill_process};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Stops the broker when the parent process exits, or when standard input is a pipe and reaches its end.
///
/// Neither is enough alone. The parent may be a wrapper script that outlives the test process, and a pipe stays open if the
/// parent's other children have inherited it.
pub fn stop_with_parent() {
    let parent = getppid();
    stop_after(move || {
        while getppid() == parent {
            std::thread::sleep(POLL_INTERVAL);
        }
    });
    // The pipes of Node.js are sockets.
    let input = fstat(std::io::stdin()).map(|status| FileType::from_raw_mode(status.st_mode));
    if matches!(input, Ok(FileType::Fifo | FileType::Socket)) {
        stop_at_end_of_input();
    }
}

/// Stops the broker when standard input reaches its end.
pub fn stop_at_end_of_input() {
    stop_after(|| drop(std::io::copy(&mut std::io::stdin(), &mut std::io::sink())));
}

fn stop_after(wait: impl FnOnce() + Send + 'static) {
    // Without the broker's handler, an early signal would leave the temporary data directory behind.
    let _ = tidemill_core::signal::StopSignals::install();
    std::thread::spawn(|| {
        wait();
        let _ = kill_process(getpid(), Signal::TERM);
    });
}
