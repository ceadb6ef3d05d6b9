//! The report of a run.

use serde::Serialize;
use serde_json::json;

use super::latency::Latency;
use super::ledger::{Ledger, Shortfall};

/// The results of `--verify-history`.
#[derive(Debug, Serialize)]
pub struct VerifiedHistory {
    /// Time from the last instance until the history of every broker had stored it, seconds.
    pub catch_up_s: f64,
    /// All completed instances, divided by the time from the start of the warm-up until the history had caught up.
    pub stored_per_s: f64,
    /// Duration of the searches that followed, seconds.
    pub verification_s: f64,
}

/// The results of one run.
#[derive(Debug)]
pub struct Report {
    /// Measured time, seconds.
    pub seconds: f64,
    /// Instances answered in the measured time.
    pub completed: u64,
    /// Latency of instances, or of the create command.
    pub latency: Latency,
    /// Latency of CompleteJob.
    pub job_latency: Latency,
    /// Time from the completion of an order's job until its next job arrived.
    pub step_latency: Latency,
    /// Latency of searches.
    pub search_latency: Latency,
    /// CPU time of this tool, seconds.
    pub cpu_seconds: f64,
    /// Whether the latency is only that of the create command.
    pub create_only: bool,
    /// An error while writing the ledger or the history.
    pub unwritten: Option<String>,
    /// The first difference that `--verify-history` has found.
    pub history_fault: Option<String>,
    /// Present if `--verify-history` has found no difference.
    pub history: Option<VerifiedHistory>,
    /// Job types of the process that the run did not complete.
    pub(super) foreign_job_types: Vec<String>,
    pub(super) ledger: Ledger,
}

impl Report {
    /// Instances per second.
    pub fn per_second(&self) -> f64 {
        self.completed as f64 / self.seconds
    }

    /// CPU time of this tool per instance, microseconds.
    pub fn cpu_us_per_instance(&self) -> f64 {
        self.cpu_seconds * 1e6 / (self.completed.max(1) as f64)
    }

    /// The first error of some kind, if any request has failed.
    pub fn first_error(&self) -> Option<String> {
        self.ledger.samples().next()
    }

    /// The number of acknowledged instances, including those of the warm-up.
    pub fn acknowledged_count(&self) -> u64 {
        self.ledger.acknowledged_count() as u64
    }

    /// Whether an instance was processed twice or had a wrong result.
    pub fn is_wrong(&self) -> bool {
        matches!(self.ledger.shortfall(), Some(Shortfall::Twice(_) | Shortfall::Wrong(_)))
    }

    /// Why the run does not prove exactly-once processing, with the likely reason; `None` when it does.
    pub fn shortfall(&self) -> Option<String> {
        let shortfall = self.ledger.shortfall()?;
        let types = self.foreign_job_types.join("', '");
        let reason = match shortfall {
            Shortfall::Twice(_) | Shortfall::Wrong(_) => None,
            _ if types.is_empty() => self.ledger.samples().next(),
            _ => Some(format!(
                "the model has jobs of type '{types}', which this run does not complete; see --job-type"
            )),
        };
        Some(reason.map_or(shortfall.to_string(), |reason| format!("{shortfall}; {reason}")))
    }

    /// The report as one JSON object.
    pub fn to_json(&self) -> serde_json::Value {
        json!({
            "seconds": self.seconds, "completed": self.completed, "completed_per_s": self.per_second(),
            "latency_of": if self.create_only { "create" } else { "instance" },
            "latency_ms": self.latency.to_json(), "job_latency_ms": self.job_latency.to_json(),
            "step_latency_ms": self.step_latency.to_json(), "search_latency_ms": self.search_latency.to_json(),
            "tool_cpu_s": self.cpu_seconds, "tool_cpu_us_per_instance": self.cpu_us_per_instance(),
            "ledger": self.ledger.to_json(), "history": self.history,
        })
    }

    /// The report as text.
    pub fn to_text(&self) -> String {
        let what = if self.create_only { "creates" } else { "instances" };
        let ledger = self.ledger.to_json();
        let mut text = format!(
            "{:.0} {what}/s  ({} in {:.1} s; the load generator used {:.1} us of CPU time for each)\n{what:<9}  {}\njobs \
                   {}\n",
            self.per_second(),
            self.completed,
            self.seconds,
            self.cpu_us_per_instance(),
            self.latency.to_text(),
            self.job_latency.to_text(),
        );
        for (name, latency) in [("steps", &self.step_latency), ("searches", &self.search_latency)] {
            if latency.count() > 0 {
                text.push_str(&format!("{name:<9}  {}\n", latency.to_text()));
            }
        }
        for (kind, count) in ledger["errors"].as_object().into_iter().flatten() {
            text.push_str(&format!("error      {kind}: {count} ({})\n", ledger["error_samples"][kind]));
        }
        if let Some(VerifiedHistory { catch_up_s, stored_per_s, .. }) = self.history {
            text.push_str(&format!(
                "history    complete after {catch_up_s:.2} s; {stored_per_s:.0} instances/s with that time\n"
            ));
        }
        text.push_str("exactly once: ");
        text.push_str(&match self.ledger.shortfall() {
            None => format!("yes, {} acknowledged instances\n", ledger["acknowledged"]),
            Some(Shortfall::Twice(what) | Shortfall::Wrong(what)) => format!("NO, {what}\n"),
            Some(unknown) => format!("not known, {unknown}\n"),
        });
        text
    }
}
