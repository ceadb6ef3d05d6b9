//! Mounts the forgetful file system and reads commands from standard input.
//!
//! `forget` unmounts the file system, discards unflushed data and mounts it again. `crash OPERATION START*END`
//! kills the next process that starts that operation on a matching path. `quit` exits. The program acknowledges
//! each command with one line on standard output.

use std::io::{self, BufRead, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use fuser::BackgroundSession;
use tidemill_forgetful::mount::{CrashPoint, Shared};

fn say(text: &str) {
    let mut out = io::stdout();
    let _ = writeln!(out, "{text}").and_then(|()| out.flush());
}

/// Unmounts once all files are closed. The kernel closes the files of a killed process's ring shortly after its end.
/// After 10 s the error of the session's own attempt is returned.
fn release(session: BackgroundSession, path: &Path) -> io::Result<()> {
    for _ in 0..200 {
        if Command::new("umount").arg(path).output()?.status.success() {
            return session.join();
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    session.umount_and_join()
}

fn crash_point(command: &str) -> Option<CrashPoint> {
    let (operation, pattern) = command.strip_prefix("crash ")?.split_once(' ')?;
    let (start, end) = pattern.split_once('*')?;
    Some(CrashPoint { operation: operation.to_owned(), pattern: (start.to_owned(), end.to_owned()) })
}

fn run(path: PathBuf, megabytes: usize) -> io::Result<()> {
    let shared = Shared::new(megabytes << 20);
    let mut session = shared.mount(&path)?;
    say("mounted");
    for line in io::stdin().lock().lines() {
        match line?.as_str() {
            "forget" => {
                release(session, &path)?;
                let forgotten = shared.disk().forget();
                session = shared.mount(&path)?;
                say(&format!("forgot {} writes {} names", forgotten.writes, forgotten.names));
            }
            "quit" => break,
            other => match crash_point(other) {
                Some(point) => {
                    shared.crash_at(point);
                    say("armed");
                }
                None => say(&format!("unknown command {other}")),
            },
        }
    }
    release(session, &path)
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let (Some(path), megabytes) = (arguments.next(), arguments.next()) else {
        say("usage: forgetful FOLDER [MEGABYTES]");
        return ExitCode::from(2);
    };
    let megabytes = megabytes.and_then(|text| text.parse().ok()).unwrap_or(2048);
    match run(PathBuf::from(path), megabytes) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say(&format!("failed: {error}"));
            ExitCode::FAILURE
        }
    }
}
