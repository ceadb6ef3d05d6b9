//! Runs the `tidemill bench journal` workload against the journal and against other log and I/O libraries.
//!
//! Usage: `journal-peers DIRECTORY ROUNDS ROUND_MS JSON_FILE`. Each library is used with group commit, which suits it
//! best: a single committer collects all waiting records and commits them together.
#![allow(clippy::print_stdout, clippy::print_stderr)]

mod compio_file;
mod glommio_file;
mod okaywal_log;
mod raft_engine_log;

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidemill_bench::journal::{Meter, Payloads, Round, Settings, Subject, Work, run};

fn main() -> ExitCode {
    match measure() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("journal-peers: {error}");
            ExitCode::FAILURE
        }
    }
}

fn measure() -> Result<(), String> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, rounds, round_ms, file] = arguments.as_slice() else {
        return Err("usage: journal-peers DIRECTORY ROUNDS ROUND_MS JSON_FILE".to_owned());
    };
    let number = |text: &str| text.parse::<u32>().map_err(|_| format!("{text}: not a number"));
    let settings = Settings {
        rounds: number(rounds)? as usize,
        round_time: Duration::from_millis(number(round_ms)?.into()),
        ..Settings::new(Path::new(directory))
    };
    let report = run(&settings, all).map_err(|error| error.to_string())?.report();
    println!("{}", report.to_text());
    std::fs::write(file, report.to_json().to_string()).map_err(|error| format!("{file}: {error}"))
}

/// All other libraries.
fn all(work: &Work) -> io::Result<Vec<Box<dyn Subject>>> {
    Ok(vec![
        Box::new(glommio_file::Glommio::new(work)?),
        Box::new(compio_file::Compio::new(work)?),
        Box::new(BlockingSubject::new(work, okaywal_log::OkayWal::new(work)?)),
        Box::new(BlockingSubject::new(work, raft_engine_log::RaftEngine::new(work)?)),
    ])
}

/// A library whose commit blocks until a batch is durable.
trait Commit {
    fn name(&self) -> &'static str;

    /// Makes `count` records durable. The first has the number `first`.
    fn commit(&mut self, first: u64, payloads: &Payloads, count: usize) -> io::Result<()>;
}

/// Measures a library with a blocking commit.
struct BlockingSubject<C> {
    commit: C,
    work: Work,
    payloads: Payloads,
    next: u64,
}

impl<C: Commit> BlockingSubject<C> {
    fn new(work: &Work, commit: C) -> Self {
        Self {
            commit,
            work: work.clone(),
            payloads: Payloads::new(work.record_bytes, work.in_flight),
            next: 1,
        }
    }
}

impl<C: Commit> Subject for BlockingSubject<C> {
    fn name(&self) -> String {
        self.commit.name().to_owned()
    }

    fn round(&mut self, time: Duration) -> io::Result<Round> {
        let mut meter = Meter::start(time);
        while !meter.is_over() {
            let sent = Instant::now();
            self.commit.commit(self.next, &self.payloads, self.work.in_flight)?;
            self.next += self.work.in_flight as u64;
            meter.acknowledged(sent, self.work.in_flight);
        }
        Ok(meter.finish(self.work.record_bytes, 0))
    }
}
