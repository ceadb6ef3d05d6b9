//! How the process ends. A panic or a fatal error in any thread ends the process with a reason and an exit code. The
//! first signal asks it to stop and a later one forces it. Each case runs this test binary again as a child process.

#![allow(unsafe_code, clippy::print_stderr)]

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::fatal_steps;
use tidemill_core::shard::spawn_pinned;
use tidemill_core::signal::{StopSignal, StopSignals};

const CASE: &str = "TIDEMILL_TEST_CASE";
const STEPS: &str = "TIDEMILL_TEST_STEPS";

fn recurse(depth: u64) -> u64 {
    if std::hint::black_box(depth) == u64::MAX { 0 } else { std::hint::black_box(recurse(depth + 1)) + 1 }
}

/// The child process; does nothing when run as a normal test.
#[test]
fn child() {
    let Ok(case) = std::env::var(CASE) else { return };
    match case.as_str() {
        "panic" => {
            let broken: Option<u8> = None;
            let thread = spawn_pinned("shard-3", None, move |_| {
                assert!(broken.is_some(), "an invariant of {} is broken", "this test");
                Ok(())
            });
            thread.unwrap().join().unwrap();
        }
        "fatal" => {
            let fatal = Fatal::new(ExitCode::IoFailure, "fdatasync of 1/journal/4: EIO");
            spawn_pinned("shard-0", None, move |_| Err::<(), _>(fatal)).unwrap().join().unwrap();
        }
        "overflow" | "abort" | "step-panic" => {
            fatal_steps::watch(std::env::var(STEPS).unwrap().as_ref()).unwrap();
            let case = case.clone();
            let thread = spawn_pinned("shard-0", None, move |_| {
                tidemill_base::running_step::replace(77);
                match case.as_str() {
                    "overflow" => Ok(recurse(0)),
                    "abort" => std::process::abort(),
                    _ => panic!("outside of a command"),
                }
            });
            thread.unwrap().join().unwrap();
        }
        "signal" => {
            let signals = StopSignals::install().unwrap();
            assert_eq!(signals.received(), None);
            eprintln!("ready");
            match signals.wait() {
                StopSignal::Terminate => eprintln!("asked to stop"),
                StopSignal::Interrupt => eprintln!("interrupted"),
            }
            std::thread::sleep(std::time::Duration::from_secs(60));
        }
        other => panic!("no case {other}"),
    }
    unreachable!("the process goes on after {case}");
}

fn steps_path(case: &str) -> std::path::PathBuf {
    std::env::temp_dir().join(format!("tidemill-steps-{case}-{}", std::process::id()))
}

#[test]
fn a_step_that_ends_the_process_twice_is_remembered() {
    for case in ["overflow", "abort", "step-panic"] {
        for expected in [vec![], vec![77]] {
            let output = start(case).wait_with_output().unwrap();
            let text = String::from_utf8_lossy(&output.stderr);
            assert!(
                !output.status.success() && text.contains("overflowed its stack") == (case == "overflow"),
                "{text}"
            );
            assert_eq!(fatal_steps::repeated(&steps_path(case)), expected, "{case}");
        }
        std::fs::remove_file(steps_path(case)).unwrap();
    }
}

fn start(case: &str) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "process_end::child", "--nocapture", "--test-threads=1"]).env(CASE, case);
    command.env(STEPS, steps_path(case));
    command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap()
}

fn check_end(case: &str, code: ExitCode, reason: &str) {
    let mut child = start(case);
    let mut text = String::new();
    child.stderr.take().unwrap().read_to_string(&mut text).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(i32::from(code.code())), "{text}");
    assert!(text.lines().any(|line| line == reason), "{reason:?} is not in {text:?}");
}

#[test]
fn a_panic_in_a_thread_ends_the_process() {
    let reason =
        "tidemill: fatal: panic (exit code 70): thread shard-3 panicked: an invariant of this test is broken";
    check_end("panic", ExitCode::Panic, reason);
}

#[test]
fn a_fatal_result_of_a_thread_ends_the_process() {
    let reason = "tidemill: fatal: io failure (exit code 20): thread shard-0: fdatasync of 1/journal/4: EIO";
    check_end("fatal", ExitCode::IoFailure, reason);
}

fn check_signals(first: i32, expected: &str) {
    let mut child = start("signal");
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    let send = |signal: i32| {
        // SAFETY: our own child, which has not been waited for, so the id is still its.
        assert_eq!(unsafe { libc::kill(child.id() as i32, signal) }, 0);
    };
    assert!(lines.any(|line| line == "ready"));
    // This one neither kills the process nor counts as the first signal.
    send(libc::SIGHUP);
    send(first);
    assert_eq!(lines.next().as_deref(), Some(expected));
    // Signals within a second of the first are ignored as duplicates.
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    send(libc::SIGTERM);
    assert_eq!(child.wait().unwrap().code(), Some(i32::from(ExitCode::Forced.code())));
}

#[test]
fn the_first_signal_asks_the_second_forces() {
    check_signals(libc::SIGTERM, "asked to stop");
    check_signals(libc::SIGINT, "interrupted");
}
