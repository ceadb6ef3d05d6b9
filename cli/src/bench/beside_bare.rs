//! Measures a broker beside a bare gRPC server, at one load after the other.

use std::path::Path;

use clap::Args;
use tidemill_bench::report::{Figure, Group, Load, Report, Row, Stages};

use super::bare_server::BareServer;
use super::broker::{Measured, Target};
use super::form::Form;
use super::loads::Loads;
use super::scratch::Scratch;
use crate::CliError;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    loads: Loads,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    form: Form,
}

/// The figures of a load, and where its time goes if that is known.
pub type Outcome = Result<(Row, Option<Stages>), CliError>;

/// What is measured.
pub struct Comparison {
    /// The name of the benchmark.
    pub subject: &'static str,
    /// What it says of a broker.
    pub about: fn(&str) -> String,
    /// The limit: its name, and how many calls an operation takes.
    pub limit: (&'static str, usize),
    /// Measures the broker at a load for so many seconds.
    pub measure: fn(&Measured, Load, f64) -> Outcome,
}

impl Arguments {
    /// Compares, and shows the result.
    ///
    /// # Errors
    /// Options that do not fit; the broker or the bare server fails.
    pub fn run(&self, comparison: &Comparison) -> Result<(), CliError> {
        self.form.check()?;
        let scratch = Scratch::create(Path::new("."))?;
        let broker = self.target.open(scratch.path())?;
        let bare = BareServer::start(scratch.path())?;
        let (seconds, mut stages) = (self.loads.seconds, Vec::new());
        let groups = self.loads.measure(|load| {
            let measure = || (comparison.measure)(&broker, load, seconds);
            let ((row, spent), limit) = bare.around(comparison.limit, load, seconds / 2.0, measure)?;
            stages.extend(spent);
            Ok(Group::new("", Some(load), Figure::P50, vec![row, limit]))
        })?;
        let about = (comparison.about)(&broker.name());
        self.form.show(&Report { subject: comparison.subject, about, groups, stages, ..Report::default() })
    }
}
