//! `tidemill replay`: runs recorded process instances against changed models. `tidemill save-test`: turns one into a test case.

mod sort;
mod source;

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::json;
use tidemill_analysis::File;
use tidemill_analysis::replay::{self, Options, Outcome, Recorder, Recording, Replay, Report};
use tidemill_broker::config::TimeZone;
use tidemill_record::partition_of_key;

use crate::{CliError, deploy, files, json, output};
use source::{Item, Problems, Source};

/// The number of recordings that wait between the reader and the engine.
const QUEUED_MAX: usize = 64;
/// The number of groups in the text output.
const SHOWN_GROUPS_MAX: usize = 50;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Changed models and decisions, or directories that contain them [default: the recorded ones]
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Replay only the instances of this process. You can repeat this option
    #[arg(long, value_name = "ID")]
    process: Vec<String>,
    /// Replay only the instances that started at or after this time, such as `2026-01-31T00:00:00Z`
    #[arg(long, value_name = "TIME")]
    since: Option<jiff::Timestamp>,
    /// Do not compare the values of this variable. You can repeat this option
    #[arg(long, value_name = "NAME")]
    ignore_variable: Vec<String>,
    /// Number of instances to list for each difference
    #[arg(long, default_value_t = 3, value_name = "N")]
    examples: usize,
    /// Write an HTML report that shows the differences on diagrams
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Time zone of the recorded broker: a region such as `Europe/Berlin`, or a UTC offset [default: the system time zone]
    #[arg(long, env = "TIDEMILL_TIME_ZONE", value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    #[command(flatten)]
    source: Source,
}

/// Command-line options of `save-test`.
#[derive(Args, Debug)]
pub struct SaveArguments {
    /// Key of a process instance that no other one has called
    key: i64,
    /// File to create, such as `order.test.json` [default: standard output]
    file: Option<PathBuf>,
    #[command(flatten)]
    source: Source,
}

enum Message {
    Definition(i64, File),
    Recording(Box<Recording>),
    /// What was sent so far is void.
    Restart,
}

/// Reads the records, and sends the definitions and the wanted recordings.
fn record(arguments: &Arguments, sender: &SyncSender<Message>) -> Result<Problems, CliError> {
    let (mut recorders, mut corrupt) = (BTreeMap::<u32, Recorder>::new(), Problems::default());
    let send = |message| {
        if sender.send(message).is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let send_wanted = |recording: Box<Recording>| {
        let is_wanted = (arguments.process.is_empty() || arguments.process.contains(&recording.process_id))
            && arguments.since.is_none_or(|since| recording.start_ms >= since.as_millisecond());
        if is_wanted { send(Message::Recording(recording)) } else { ControlFlow::Continue(()) }
    };
    let mut problems = arguments.source.read(&mut |item| {
        let Item::Record(partition, record) = item else {
            (recorders, corrupt) = Default::default();
            return send(Message::Restart);
        };
        replay::definition(record)
            .into_iter()
            .try_for_each(|(key, file)| send(Message::Definition(key, file)))?;
        let recorder = recorders.entry(partition).or_default();
        if let Err(error) = recorder.push(record) {
            corrupt.add(format!(
                "the record at position {} of partition {partition} is corrupt: {error}",
                record.header.position
            ));
        }
        std::iter::from_fn(|| recorder.take_ended()).try_for_each(send_wanted)
    })?;
    let _ = recorders.into_values().flat_map(Recorder::finish).try_for_each(send_wanted);
    corrupt.lines().into_iter().for_each(|problem| problems.add(problem));
    Ok(problems)
}

fn judge(source: &Source, receiver: &Receiver<Message>, replay: &mut Replay) {
    let is_terminal = std::io::stderr().is_terminal();
    let (interval, mut shown_at) =
        (Duration::from_millis(if is_terminal { 200 } else { 10_000 }), Instant::now());
    let clear = if is_terminal { "\r\x1b[K" } else { "" };
    loop {
        match receiver.recv_timeout(interval) {
            Ok(Message::Definition(key, file)) => replay.define(key, file),
            Ok(Message::Recording(recording)) => {
                _ = replay.run(&recording, &mut |key, is_process| source.fetch(key, is_process))
            }
            Ok(Message::Restart) => replay.clear_report(),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        if shown_at.elapsed() >= interval {
            let end = if is_terminal { "" } else { "\n" };
            let _ = write!(std::io::stderr(), "{clear}replaying: {}{end}", replay.report().summary());
            shown_at = Instant::now();
        }
    }
    let _ = write!(std::io::stderr(), "{clear}");
}

fn show(report: &Report, problems: &[String]) {
    let groups = report.groups();
    if json::is_requested() {
        use Outcome::{Different, Failing, Incomplete, NotDecidable, Same, Unaffected};
        let [same, different, failing, not_decidable, incomplete, unaffected] =
            [Same, Different, Failing, NotDecidable, Incomplete, Unaffected]
                .map(|outcome| report.count(outcome));
        return json::print(json!({
            "same": same, "different": different, "failing": failing, "notDecidable": not_decidable, "incomplete": incomplete,
            "unaffected": unaffected, "groups": groups, "unreadable": problems,
        }));
    }
    for group in groups.iter().take(SHOWN_GROUPS_MAX) {
        output::line(&output::escaped(&format!(
            "{} {}: {}",
            group.count,
            group.outcome.text(),
            group.text()
        )));
        group
            .examples
            .iter()
            .for_each(|example| output::line(&format!("    {}", output::escaped(&example.text()))));
    }
    if groups.len() > SHOWN_GROUPS_MAX {
        output::line(&format!(
            "{} more group(s); use --html or --output json to see them",
            groups.len() - SHOWN_GROUPS_MAX
        ));
    }
    problems.iter().for_each(|problem| output::line(&format!("unreadable: {}", output::escaped(problem))));
    output::line(&report.summary());
}

/// Runs `replay`.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let zone = TimeZone::resolve(arguments.time_zone.as_deref()).map_err(CliError::other)?.zone;
    let options = Options {
        zone,
        ignored_variables: arguments.ignore_variable.clone(),
        masks: arguments.source.masks(),
        examples_max: arguments.examples,
    };
    let models = deploy::expand(&arguments.paths)?
        .iter()
        .map(|path| files::read_model(path))
        .collect::<Result<_, _>>()?;
    let mut replay = Replay::new(models, options).map_err(CliError::other)?;
    let problems = std::thread::scope(|scope| {
        let (sender, receiver) = sync_channel(QUEUED_MAX);
        let reader = scope.spawn(move || record(arguments, &sender));
        judge(&arguments.source, &receiver, &mut replay);
        reader.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    let (report, lines) = (replay.report(), problems.lines());
    arguments.html.iter().try_for_each(|path| files::write(path, &report.html(&lines)))?;
    show(report, &lines);
    let changed: u64 =
        [Outcome::Different, Outcome::Failing, Outcome::NotDecidable].map(|it| report.count(it)).iter().sum();
    Err(CliError::Other(match (changed, problems.count, report.count(Outcome::Incomplete)) {
        (0, 0, 0) if report.count(Outcome::Same) > 0 => return Ok(()),
        (0, 0, 0) => "no instance was replayed".to_owned(),
        (0, 0, count) => format!(
            "{count} instance(s) are incomplete; use --since to exclude those that began before the records"
        ),
        (0, count, _) => format!("{count} source(s) could not be read completely"),
        (count, ..) => format!("{count} instance(s) are not known to be the same"),
    }))
}

/// Finds the recording of an instance in files or an archive.
fn find(source: &Source, key: i64) -> Result<Box<Recording>, CliError> {
    let (mut recorder, mut corrupt) = (Recorder::of_instance(key), Problems::default());
    let problems = source.read(&mut |item| {
        match item {
            Item::Restart => recorder = Recorder::of_instance(key),
            Item::Record(partition, _) if i64::from(partition) != partition_of_key(key) => {}
            Item::Record(_, record) => {
                recorder.push(record).unwrap_or_else(|error| corrupt.add(error.to_string()))
            }
        }
        ControlFlow::Continue(())
    })?;
    [problems, corrupt]
        .iter()
        .flat_map(Problems::lines)
        .for_each(|line| output::note(&format!("unreadable: {}", output::escaped(&line))));
    let missing = || {
        CliError::Coded(
            tonic::Code::NotFound,
            format!("the records contain no root process instance with the key {key}"),
        )
    };
    recorder.finish().pop().ok_or_else(missing)
}

/// Runs `save-test`.
pub fn save(SaveArguments { key, file, source }: &SaveArguments) -> Result<(), CliError> {
    let text = match source.broker() {
        Some(connection) => {
            String::from_utf8_lossy(&connection.get_bytes(&format!("/v2/process-instances/{key}/test-case"))?)
                .into_owned()
        }
        None => replay::test_case(&*find(source, *key)?, &source.masks()).map_err(CliError::other)?,
    };
    match file {
        None => output::write_line(text.trim_end()),
        Some(path) if path.exists() => {
            return Err(CliError::Other(format!("{} exists already", path.display())));
        }
        Some(path) => {
            files::write(path, &text)?;
            output::line(&output::escaped(&format!(
                "saved {}; it contains the instance's data, so review it",
                path.display()
            )));
        }
    }
    Ok(())
}
