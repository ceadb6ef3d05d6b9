//! Runs an external program for a job, for `tidemill worker --exec`.
//!
//! The program runs in its own process group, so that a timeout also kills the processes that it has started. Its pipes are
//! non-blocking and polled. A background process that inherits them therefore cannot keep the worker waiting.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::Access;
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, Signal, kill_process_group};
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_grpc::proto::gateway::ActivatedJob;

use crate::{CliError, variables};

/// The environment variables that describe the job to the program.
pub const JOB_VARIABLES: [&str; 6] = [
    "TIDEMILL_JOB_KEY",
    "TIDEMILL_JOB_TYPE",
    "TIDEMILL_JOB_RETRIES",
    "TIDEMILL_JOB_HEADERS",
    "TIDEMILL_JOB_ELEMENT_ID",
    "TIDEMILL_JOB_PROCESS_INSTANCE_KEY",
];
/// How much of the end of standard error becomes the error message.
const ERROR_BYTES_MAX: usize = 2_000;
/// Maximum number of bytes per read from a pipe. This is the largest capacity that a pipe can have by default, so one read
/// after the program has exited gets everything that it wrote.
const READ_BYTES_MAX: u64 = 1 << 20;
/// The pause between polls doubles up to the maximum while the program is silent.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(1);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(50);

/// An executable with its arguments.
#[derive(Debug)]
pub struct Program {
    name: String,
    path: PathBuf,
    arguments: Vec<OsString>,
    timeout: Duration,
}

/// The result of a program for one job.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The result variables as a JSON object.
    Succeeded(String),
    /// The error message.
    Failed(String),
}

/// A child process. Dropping it kills its process group, unless the process has exited.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The process ID cannot be reused before the process has been waited for.
        if let Ok(None) = self.0.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            // The program may have left its group.
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }
}

impl Program {
    /// Locates the executable, so that a typing error is reported before any job is activated.
    ///
    /// # Errors
    /// There is no executable file with this path, or with this name in `PATH`.
    pub fn find(name: &Path, arguments: &[OsString], timeout: Duration) -> Result<Self, CliError> {
        let has_directory = name.as_os_str().as_encoded_bytes().contains(&b'/');
        let candidates = match has_directory {
            true => vec![name.to_owned()],
            false => {
                let directories = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
                std::env::split_paths(&directories)
                    .map(|directory| Path::new(".").join(directory).join(name))
                    .collect()
            }
        };
        let is_executable =
            |path: &PathBuf| path.is_file() && rustix::fs::access(path, Access::EXEC_OK).is_ok();
        let shown = name.display().to_string();
        let Some(path) = candidates.into_iter().find(is_executable) else {
            let reason = match (has_directory, name.is_file()) {
                (true, true) => "the file is not executable".to_owned(),
                (false, true) => {
                    format!("it is not in PATH; use ./{shown} for a file in the current directory")
                }
                _ if shown.contains(' ') => {
                    "there is no such program; put its arguments after `--`".to_owned()
                }
                _ => "there is no such program".to_owned(),
            };
            return Err(CliError::invalid(format!("cannot run '{shown}': {reason}")));
        };
        Ok(Self { name: shown, path, arguments: arguments.to_vec(), timeout })
    }

    /// Runs the program for a job. Dropping the future kills the program.
    ///
    /// # Errors
    /// The program cannot be run for a reason that has nothing to do with this job.
    pub async fn run(&self, job: &ActivatedJob) -> Result<Outcome, CliError> {
        match self.supervise(job).await {
            Ok(outcome) => Ok(outcome),
            Err(error) if error.kind() == ErrorKind::ArgumentListTooLong => Ok(Outcome::Failed(
                "the job's custom headers are too large for an environment variable".to_owned(),
            )),
            Err(error) => Err(CliError::Other(format!(
                "cannot run '{}': {error}; if it is a script, check that its first line names an interpreter with #!",
                self.name
            ))),
        }
    }

    fn start(&self, job: &ActivatedJob) -> io::Result<Running> {
        let values = [
            job.key.to_string(),
            job.r#type.clone(),
            job.retries.to_string(),
            job.custom_headers.clone(),
            job.element_id.clone(),
            job.process_instance_key.to_string(),
        ];
        let mut command = Command::new(&self.path);
        command.args(&self.arguments).envs(JOB_VARIABLES.into_iter().zip(values)).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map(Running)
    }

    async fn supervise(&self, job: &ActivatedJob) -> io::Result<Outcome> {
        let (started, mut child) = (Instant::now(), self.start(job)?);
        let (Some(stdin), Some(mut stdout), Some(mut stderr)) =
            (child.0.stdin.take(), child.0.stdout.take(), child.0.stderr.take())
        else {
            unreachable!("all three streams are piped")
        };
        ioctl_fionbio(&stdin, true).and(ioctl_fionbio(&stdout, true)).and(ioctl_fionbio(&stderr, true))?;
        let input = format!("{}\n", job.variables);
        let (mut stdin, mut unwritten) = (Some(stdin), input.as_bytes());
        let (mut output, mut errors, mut pause) = (Vec::new(), ErrorTail::default(), POLL_INTERVAL_MIN);
        loop {
            // The pipes are read after this check, so that nothing written before the exit is missed.
            let status = child.0.try_wait()?;
            let written = stdin.as_mut().map_or(0, |pipe| write_available(pipe, &mut unwritten));
            stdin.take_if(|_| unwritten.is_empty());
            let transferred =
                written + read_available(&mut stdout, &mut output)? + errors.read(&mut stderr)?;
            let name = &self.name;
            if output.len() > MESSAGE_BYTES_MAX {
                return Ok(errors
                    .after(format!("{name} wrote more than {MESSAGE_BYTES_MAX} bytes to standard output")));
            }
            if let Some(status) = status {
                return Ok(self.outcome(status, &output, &errors));
            }
            if started.elapsed() >= self.timeout {
                return Ok(
                    errors.after(format!("{name} was killed at the timeout of {} s", self.timeout.as_secs()))
                );
            }
            pause = if transferred > 0 { POLL_INTERVAL_MIN } else { (pause * 2).min(POLL_INTERVAL_MAX) };
            tokio::time::sleep(pause).await;
        }
    }

    fn outcome(&self, status: ExitStatus, output: &[u8], errors: &ErrorTail) -> Outcome {
        let name = &self.name;
        match (status.code(), errors.text()) {
            (Some(0), _) => match variables::from_output(output) {
                Ok(variables) => Outcome::Succeeded(variables),
                Err(problem) => {
                    Outcome::Failed(format!("the standard output of {name} is invalid: {problem}"))
                }
            },
            (Some(code), text) if text.is_empty() => {
                Outcome::Failed(format!("{name} exited with status {code}"))
            }
            (Some(_), text) => Outcome::Failed(text),
            (None, _) => {
                errors.after(format!("{name} was killed by signal {}", status.signal().unwrap_or_default()))
            }
        }
    }
}

/// Writes as much as the pipe accepts, and returns the number of bytes. A program does not have to read its input.
fn write_available(pipe: &mut impl Write, unwritten: &mut &[u8]) -> usize {
    let count = match pipe.write(unwritten) {
        Ok(count) => count,
        Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => 0,
        Err(_) => unwritten.len(),
    };
    *unwritten = &unwritten[count..];
    count
}

/// Appends what the pipe currently holds, and returns the number of bytes.
fn read_available(pipe: &mut impl Read, buffer: &mut Vec<u8>) -> io::Result<usize> {
    let before = buffer.len();
    match pipe.take(READ_BYTES_MAX).read_to_end(buffer) {
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
        _ => Ok(buffer.len() - before),
    }
}

/// The end of a program's standard error.
#[derive(Default)]
struct ErrorTail {
    bytes: Vec<u8>,
    is_truncated: bool,
}

impl ErrorTail {
    /// Reads from the pipe, and copies everything to the worker's own standard error.
    fn read(&mut self, pipe: &mut impl Read) -> io::Result<usize> {
        let count = read_available(pipe, &mut self.bytes)?;
        let _ = io::stderr().write_all(&self.bytes[self.bytes.len() - count..]);
        let excess = self.bytes.len().saturating_sub(ERROR_BYTES_MAX);
        self.bytes.drain(..excess);
        self.is_truncated |= excess > 0;
        Ok(count)
    }

    fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.bytes);
        match self.is_truncated {
            true => format!("...{}", text.trim_start_matches(char::REPLACEMENT_CHARACTER).trim_end()),
            false => text.trim().to_owned(),
        }
    }

    /// A failure whose message is the reason, followed by this text.
    fn after(&self, reason: String) -> Outcome {
        let text = self.text();
        Outcome::Failed(if text.is_empty() { reason } else { format!("{reason}: {text}") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::block_on;

    fn run(script: &str, variables: &str, timeout_s: u64) -> Outcome {
        let program =
            Program::find(Path::new("sh"), &["-c".into(), script.into()], Duration::from_secs(timeout_s));
        let job = ActivatedJob { key: 7, variables: variables.to_owned(), ..Default::default() };
        block_on(program.unwrap().run(&job)).unwrap()
    }

    fn failure(script: &str) -> String {
        match run(script, "{}", 600) {
            Outcome::Failed(message) => message,
            other => panic!("{script}: {other:?}"),
        }
    }

    #[test]
    fn variables_larger_than_a_pipe_do_not_deadlock() {
        let large = format!("{{\"a\":\"{}\"}}", "x".repeat(300_000));
        assert_eq!(run("cat", &large, 600), Outcome::Succeeded(format!("{large}\n")));
        assert_eq!(run("true", &large, 600), Outcome::Succeeded("{}".to_owned()));
    }

    #[test]
    fn a_background_process_does_not_delay_the_result() {
        // The loop ends with SIGPIPE once the worker has closed the pipe.
        let script = "(while echo; do sleep 0.1; done) & echo \"{\\\"k\\\": $TIDEMILL_JOB_KEY}\"";
        let Outcome::Succeeded(variables) = run(script, "{}", 600) else { panic!("it failed") };
        assert_eq!(variables.trim(), "{\"k\": 7}");
    }

    #[test]
    fn each_kind_of_failure_has_a_message() {
        assert_eq!(failure("echo ' card declined' >&2; exit 3"), "card declined");
        assert_eq!(failure("exit 3"), "sh exited with status 3");
        assert_eq!(failure("kill -9 $$"), "sh was killed by signal 9");
        assert!(failure("echo done").starts_with("the standard output of sh is invalid"));
        assert!(failure("echo '[1]'").contains("JSON object"));
        assert_eq!(failure("exec yes"), "sh wrote more than 4194304 bytes to standard output");
        assert_eq!(
            run("exec sleep 600", "{}", 0),
            Outcome::Failed("sh was killed at the timeout of 0 s".to_owned())
        );
    }

    #[test]
    fn only_the_end_of_standard_error_is_kept() {
        let mut tail = ErrorTail { bytes: "é".repeat(ERROR_BYTES_MAX).into_bytes(), is_truncated: false };
        tail.read(&mut &b"\n"[..]).unwrap();
        assert_eq!(tail.text(), format!("...{}", "é".repeat(ERROR_BYTES_MAX / 2 - 1)));
    }
}
