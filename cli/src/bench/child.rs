//! Processes that a benchmark starts. They end when their standard input does, so whatever ends the benchmark ends them as
//! well.

use std::io::{BufRead, BufReader};
use std::process::{Child as Process, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tidemill_core::platform;

use crate::CliError;

/// Prefix of the environment variables that would change what is measured.
const VARIABLES: &str = "TIDEMILL_";
/// Maximum time for a process to end after its standard input.
const END_MAX: Duration = Duration::from_secs(60);
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// Blocks a child process until its standard input ends.
pub fn wait_for_parent() {
    let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
}

/// Another process of this program.
pub struct Child(Process);

impl Child {
    /// Starts it with these arguments.
    ///
    /// # Errors
    /// The system refuses.
    pub fn start(arguments: &[String]) -> Result<Self, CliError> {
        const FAILURE: &str = "cannot start a child process";
        let program = std::env::current_exe().map_err(CliError::failed(FAILURE))?;
        let mut command = Command::new(program);
        let variables = std::env::vars_os().map(|(name, _)| name);
        for name in variables.filter(|name| name.to_string_lossy().starts_with(VARIABLES)) {
            command.env_remove(name);
        }
        let command = command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        command.spawn().map(Self).map_err(CliError::failed(FAILURE))
    }

    /// Its first line of output; `None` when it has ended without one.
    pub fn first_line(&mut self) -> Option<String> {
        let mut line = String::new();
        BufReader::new(self.0.stdout.take()?).read_line(&mut line).ok()?;
        (!line.is_empty()).then(|| line.trim_end().to_owned())
    }

    /// How it has ended, if it has.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().ok().flatten()
    }

    /// Processor time that it has used, seconds.
    pub fn cpu_seconds(&self) -> f64 {
        platform::cpu_seconds(self.0.id()).unwrap_or_default()
    }

    /// Bytes that it has written to disks; `None` where the kernel does not count them.
    pub fn written_bytes(&self) -> Option<u64> {
        platform::written_bytes(self.0.id())
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let begin = Instant::now();
        while self.ended().is_none() {
            if begin.elapsed() > END_MAX {
                let _ = self.0.kill();
                let _ = self.0.wait();
                return;
            }
            std::thread::sleep(LOOK_AGAIN);
        }
    }
}
