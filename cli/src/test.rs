//! `tidemill test`: runs the JSON test cases of Camunda Process Test without a broker.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use serde_json::json;
use tidemill_analysis::cases::{self, Failure, Outcome, Runner};
use tidemill_broker::config::TimeZone;

use crate::{CliError, files, instance, json, output};

/// The number of elements that are listed for an instance, and of uncovered ones for a process.
const LISTED_MAX: usize = 12;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Models and test cases, or directories that contain them
    ///
    /// A directory is searched recursively for *.test.json files, and for models as by `tidemill deploy`. A .json file that you
    /// name directly is read as test cases.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Run only the cases whose name contains this text
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Write a JUnit XML report
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Write an HTML report with the coverage on diagrams and decision tables
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Time zone of expressions and timers: a region such as `Europe/Berlin`, or a UTC offset
    #[arg(
        long,
        env = "TIDEMILL_TIME_ZONE",
        default_value = "UTC",
        value_name = "ZONE",
        allow_hyphen_values = true
    )]
    time_zone: String,
}

/// The message of a failure, and what its instances wait for.
fn describe(Failure { mut message, instances }: Failure) -> String {
    for instance in &instances {
        message += &format!("\nthe instance of {} waits for:", instance.bpmn_process_id);
        let waiting = instance.elements.iter().filter(|element| !element.waits_for.is_empty());
        let mut lines =
            waiting.map(|it| format!("\n  {}: {}", it.element_id, instance::waits_for(&it.waits_for)));
        message.extend(lines.by_ref().take(LISTED_MAX));
        message.extend(lines.next().map(|_| "\n  ..."));
        for incident in instance.incidents.iter().take(LISTED_MAX).map(|it| it.fields()) {
            message += &format!("\n  incident at {}: {}", incident.element_id, incident.error_message);
        }
    }
    message
}

fn run_file(runner: &mut Runner, path: &Path, filter: &str) -> Vec<Outcome> {
    let outcome = |name: &str, seconds, failure| Outcome {
        file: path.display().to_string(),
        name: name.to_owned(),
        seconds,
        failure,
    };
    let read = std::fs::read(path)
        .map_err(|error| error.to_string())
        .and_then(|bytes| cases::read(&bytes).map_err(|error| error.to_string()));
    let cases = match read {
        Ok(cases) => cases,
        Err(error) => {
            return vec![outcome("(the file)", 0.0, Some(format!("cannot read the test cases: {error}")))];
        }
    };
    let run = |case: &cases::Case| {
        let (start, failure) = (Instant::now(), runner.run(case).err().map(describe));
        outcome(&case.name, start.elapsed().as_secs_f64(), failure)
    };
    cases.iter().filter(|case| case.name.contains(filter)).map(run).collect()
}

fn show(outcomes: &[Outcome], runner: &Runner) {
    for Outcome { file, name, failure, .. } in outcomes {
        output::line(&output::escaped(&format!(
            "{} {file}: {name}",
            if failure.is_some() { "FAIL" } else { "ok  " }
        )));
        failure
            .iter()
            .flat_map(|text| text.lines())
            .for_each(|line| output::line(&format!("     {}", output::escaped(line))));
    }
    let row = |coverage: cases::Coverage| {
        let more = if coverage.missed.len() > LISTED_MAX { ", ..." } else { "" };
        let missed = coverage.missed[..coverage.missed.len().min(LISTED_MAX)].join(", ");
        vec![coverage.definition_id.clone(), coverage.text(), missed + more]
    };
    output::line("");
    output::table(
        &["ID", "COVERED", "NOT COVERED"],
        &runner.coverage().into_iter().map(row).collect::<Vec<_>>(),
    );
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let paths = files::expand(
        &arguments.paths,
        &|path| files::is_resource(path) || files::has_suffix(path, ".test.json"),
        "models or cases",
    )?;
    let (tests, models): (Vec<PathBuf>, Vec<PathBuf>) =
        paths.into_iter().partition(|path| files::has_suffix(path, ".json"));
    if models.is_empty() {
        return Err(CliError::other("the paths contain no models; also name the files that the cases use"));
    }
    let zone = TimeZone::resolve(Some(&arguments.time_zone)).map_err(CliError::other)?.zone;
    let models = models.iter().map(|path| files::read_model(path)).collect::<Result<_, _>>()?;
    let mut runner = Runner::new(models, zone, jiff::Timestamp::now().as_millisecond())
        .map_err(|rejection| CliError::Other(format!("cannot deploy the models: {rejection}")))?;
    let filter = arguments.filter.as_deref().unwrap_or_default();
    let outcomes: Vec<Outcome> = tests.iter().flat_map(|path| run_file(&mut runner, path, filter)).collect();
    if outcomes.is_empty() {
        let which = if filter.is_empty() {
            "; their files must be named *.test.json"
        } else {
            " whose name matches --filter"
        };
        return Err(CliError::Other(format!("the paths contain no test cases{which}")));
    }
    arguments.junit.iter().try_for_each(|path| files::write(path, &cases::junit(&outcomes)))?;
    arguments.html.iter().try_for_each(|path| files::write(path, &runner.html(&outcomes)))?;
    match json::is_requested() {
        true => json::print(json!({"cases": outcomes, "coverage": runner.coverage()})),
        false => show(&outcomes, &runner),
    }
    match outcomes.iter().filter(|outcome| outcome.failure.is_some()).count() {
        0 => output::text_only(&format!("\n{} case(s) passed", outcomes.len())),
        count => return Err(CliError::Other(format!("{count} of {} case(s) failed", outcomes.len()))),
    }
    Ok(())
}
