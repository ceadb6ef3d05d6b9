//! Checks that a run processed everything exactly once: each acknowledged instance completes once, and no job is
//! completed twice with OK. A job that is activated again before its completion is counted, but is no error.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, Write};

use serde_json::json;
use thiserror::Error;

/// Why a run does not prove exactly-once processing.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Shortfall {
    /// An instance or job was processed twice.
    #[error("exactly-once was violated: {0}")]
    Twice(String),
    /// An instance had an unexpected result, or a job had unexpected variables.
    #[error("wrong result: {0}")]
    Wrong(String),
    /// Nothing was processed twice, but some instances had not completed at the end.
    #[error("incomplete: {0} acknowledged instances had not completed when the run ended")]
    Incomplete(usize),
    /// No instance completed, so there is no evidence.
    #[error("no instance completed")]
    Nothing,
}

/// The record of one run. Its size is bounded by the run's length: two numbers per instance, one per job.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Acknowledged instances, and how often each one was completed.
    instances: HashMap<i64, u32>,
    /// Jobs completed with OK.
    jobs: HashSet<i64>,
    /// Activated jobs, to count repeated activations.
    given: HashSet<i64>,
    /// Failed requests by kind and gRPC code.
    errors: BTreeMap<String, u64>,
    /// One message per kind of error.
    samples: BTreeMap<String, String>,
    wrong_results: u64,
    first_wrong_result: Option<String>,
    redelivered: u64,
    completed_twice: u64,
    unknown_outcomes: u64,
}

impl Ledger {
    /// Records an acknowledged instance.
    pub fn acknowledged(&mut self, instance_key: i64) {
        self.instances.entry(instance_key).or_default();
    }

    /// Records a completed instance.
    pub fn completed(&mut self, instance_key: i64) {
        *self.instances.entry(instance_key).or_default() += 1;
    }

    /// Whether the completion of an instance was recorded.
    pub fn has_completed(&self, instance_key: i64) -> bool {
        self.instances.get(&instance_key).is_some_and(|count| *count > 0)
    }

    /// The keys of the completed instances, in ascending order.
    pub fn completed_keys(&self) -> Vec<i64> {
        let mut keys: Vec<i64> =
            self.instances.iter().filter(|(_, count)| **count > 0).map(|(key, _)| *key).collect();
        keys.sort_unstable();
        keys
    }

    /// Records an activated job; `false` when it was activated before.
    pub fn given(&mut self, job_key: i64) -> bool {
        let new = self.given.insert(job_key);
        self.redelivered += u64::from(!new);
        new
    }

    /// Records a job completed with OK.
    pub fn job_completed(&mut self, job_key: i64) {
        let new = self.jobs.insert(job_key);
        self.completed_twice += u64::from(!new);
    }

    /// Records an unexpected result of an instance, or unexpected variables of a job.
    pub fn wrong_result(&mut self, description: String) {
        self.wrong_results += 1;
        self.first_wrong_result.get_or_insert(description);
    }

    /// Records a failed request. The outcome of a create is then unknown, unless it was refused.
    pub fn failed(&mut self, what: &str, status: &tonic::Status) {
        let kind = format!("{what} {:?}", status.code());
        *self.errors.entry(kind.clone()).or_default() += 1;
        self.samples.entry(kind).or_insert_with(|| status.message().to_owned());
        let refused = matches!(status.code(), tonic::Code::ResourceExhausted | tonic::Code::InvalidArgument);
        self.unknown_outcomes += u64::from(what == "create" && !refused);
    }

    /// Number of acknowledged instances.
    pub fn acknowledged_count(&self) -> usize {
        self.instances.len()
    }

    /// Number of acknowledged instances that have not completed.
    pub fn incomplete(&self) -> usize {
        self.instances.values().filter(|completions| **completions == 0).count()
    }

    /// Number of instances that completed more than once.
    pub fn twice(&self) -> usize {
        self.instances.values().filter(|completions| **completions > 1).count()
    }

    /// Number of failed requests.
    pub fn error_count(&self) -> u64 {
        self.errors.values().sum()
    }

    /// The first error of each kind with its message.
    pub fn samples(&self) -> impl Iterator<Item = String> {
        self.samples.iter().map(|(kind, message)| format!("{kind}: {message}"))
    }

    /// Why the run does not prove exactly-once processing; `None` when it does.
    pub fn shortfall(&self) -> Option<Shortfall> {
        let counts = [
            (self.twice() as u64, "instances were reported as completed twice"),
            (self.completed_twice, "jobs were completed successfully twice"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let twice: Vec<String> = counts.map(|(count, what)| format!("{count} {what}")).collect();
        let incomplete = self.incomplete();
        if !twice.is_empty() {
            Some(Shortfall::Twice(twice.join(", ")))
        } else if let Some(first) = &self.first_wrong_result {
            Some(Shortfall::Wrong(first.clone()))
        } else if incomplete == self.instances.len() {
            Some(Shortfall::Nothing)
        } else {
            (incomplete > 0).then_some(Shortfall::Incomplete(incomplete))
        }
    }

    /// The figures for the JSON report.
    pub fn to_json(&self) -> serde_json::Value {
        json!({
            "acknowledged": self.instances.len(), "incomplete": self.incomplete(), "completed_twice": self.twice(),
            "jobs_completed": self.jobs.len(), "jobs_completed_twice": self.completed_twice,
            "jobs_redelivered": self.redelivered, "unknown_outcomes": self.unknown_outcomes,
            "wrong_results": self.wrong_results,
            "errors": self.errors, "error_samples": self.samples, "exactly_once": self.shortfall().is_none(),
        })
    }

    /// Writes the keys of acknowledged instances and completed jobs.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, file: &mut impl Write) -> io::Result<()> {
        let mut text = String::new();
        for key in self.instances.keys() {
            text.push_str(&format!("instance {key}\n"));
        }
        for key in &self.jobs {
            text.push_str(&format!("job {key}\n"));
        }
        file.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_named() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.shortfall(), Some(Shortfall::Nothing), "nothing was even started");
        ledger.acknowledged(1);
        ledger.acknowledged(2);
        assert_eq!(ledger.shortfall(), Some(Shortfall::Nothing));
        assert_eq!(ledger.to_json()["exactly_once"], false);
        ledger.completed(1);
        assert_eq!(ledger.shortfall(), Some(Shortfall::Incomplete(1)));
        ledger.completed(2);
        assert_eq!(ledger.shortfall(), None);
        assert_eq!(ledger.to_json()["exactly_once"], true);
        ledger.wrong_result("odd".into());
        assert_eq!(ledger.shortfall(), Some(Shortfall::Wrong("odd".into())));
        ledger.acknowledged(3);
        ledger.completed(1);
        ledger.job_completed(5);
        ledger.job_completed(5);
        let twice = "1 instances were reported as completed twice, 1 jobs were completed successfully twice";
        assert_eq!(ledger.shortfall(), Some(Shortfall::Twice(twice.into())));
    }

    #[test]
    fn redelivery_is_counted_and_no_violation() {
        let mut ledger = Ledger::default();
        ledger.completed(1);
        assert!(ledger.given(5));
        assert!(!ledger.given(5));
        assert_eq!(ledger.shortfall(), None);
        assert_eq!(ledger.to_json()["jobs_redelivered"], 1);
    }
}
