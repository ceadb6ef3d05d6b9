//! The results of a replay, grouped by the first element that differs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::rc::Rc;

use serde::Serialize;

use super::{Outcome, Recording, Verdict};
use crate::html::{self, Mark, escape};
use crate::limits::GROUPS_MAX;
use crate::model::Model;

/// An instance of a group.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Example {
    /// The key of the root process instance.
    pub process_instance_key: i64,
    /// The values that differ, or the message of an incident.
    pub detail: String,
}

/// The instances with the same first difference.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Group {
    /// Their outcome.
    pub outcome: Outcome,
    /// The process of the element.
    pub process_definition_id: String,
    /// The element; empty if the reason concerns the whole instance.
    pub element_id: String,
    /// What differs.
    pub summary: String,
    /// The number of instances.
    pub count: u64,
    /// The first ones.
    pub examples: Vec<Example>,
}

/// The results of a replay.
#[derive(Debug)]
pub struct Report {
    examples_max: usize,
    counts: [u64; OUTCOMES.len()],
    groups: BTreeMap<(Outcome, String, String, String), Group>,
    /// The files of the processes that have groups.
    diagrams: BTreeMap<String, Rc<Model>>,
}

const OUTCOMES: [(Outcome, &str); 6] = [
    (Outcome::Failing, "failing"),
    (Outcome::Different, "different"),
    (Outcome::NotDecidable, "not decidable"),
    (Outcome::Incomplete, "incomplete"),
    (Outcome::Same, "same"),
    (Outcome::Unaffected, "not affected by the files"),
];

impl Outcome {
    /// Its name in reports.
    pub fn text(self) -> &'static str {
        OUTCOMES[self as usize].1
    }
}

impl Group {
    /// The place and the summary, as a sentence without a period.
    pub fn text(&self) -> String {
        match &*self.element_id {
            "" => format!("{}: {}", self.process_definition_id, self.summary),
            id => format!("{}: '{id}' {}", self.process_definition_id, self.summary),
        }
    }
}

impl Example {
    /// The key and the detail.
    pub fn text(&self) -> String {
        format!(
            "instance {}{}{}",
            self.process_instance_key,
            if self.detail.is_empty() { "" } else { ": " },
            self.detail
        )
    }
}

impl Report {
    pub(super) fn new(examples_max: usize) -> Self {
        Self { examples_max, counts: Default::default(), groups: BTreeMap::new(), diagrams: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, recording: &Recording, verdict: &Verdict, model: Option<&Rc<Model>>) {
        self.counts[verdict.outcome as usize] += 1;
        if verdict.outcome >= Outcome::Same {
            return;
        }
        let Verdict { outcome, process_id, element_id, summary, detail } = verdict.clone();
        let mut id = (outcome, process_id, element_id, summary);
        if self.groups.len() >= GROUPS_MAX && !self.groups.contains_key(&id) {
            id = (
                outcome,
                "other".to_owned(),
                String::new(),
                format!("differences beyond the first {GROUPS_MAX} groups"),
            );
        } else if let Some(model) = model.filter(|_| !id.2.is_empty()) {
            self.diagrams.entry(id.1.clone()).or_insert_with(|| Rc::clone(model));
        }
        let group = self.groups.entry(id).or_insert_with_key(|id| {
            let (outcome, process_definition_id, element_id, summary) = id.clone();
            Group { outcome, process_definition_id, element_id, summary, count: 0, examples: Vec::new() }
        });
        group.count += 1;
        if group.examples.len() < self.examples_max {
            group.examples.push(Example { process_instance_key: recording.key, detail });
        }
    }

    /// The number of instances with an outcome.
    pub fn count(&self, outcome: Outcome) -> u64 {
        self.counts[outcome as usize]
    }

    /// The number of all instances.
    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The groups by outcome, the largest ones first.
    pub fn groups(&self) -> Vec<&Group> {
        let mut groups: Vec<&Group> = self.groups.values().collect();
        groups.sort_by_key(|group| (group.outcome, Reverse(group.count)));
        groups
    }

    /// The counts, as one line.
    pub fn summary(&self) -> String {
        use Outcome::{Different, Failing, Incomplete, NotDecidable, Same, Unaffected};
        let rare = [Incomplete, Unaffected].into_iter().filter(|outcome| self.count(*outcome) > 0);
        let counts = [Same, Different, Failing, NotDecidable].into_iter().chain(rare);
        let counts: Vec<String> =
            counts.map(|outcome| format!("{} {}", self.count(outcome), outcome.text())).collect();
        format!("{} instance(s): {}", self.total(), counts.join(", "))
    }

    /// A page with the groups, the diagrams on which they are marked, and what could not be read.
    pub fn html(&self, problems: &[String]) -> String {
        let mut body = format!("<p>{}</p>\n", self.summary());
        problems.iter().for_each(|problem| _ = writeln!(body, "<p class=\"bad\">{}</p>", escape(problem)));
        let rows = self.groups().into_iter().map(|group| {
            let examples: Vec<String> = group.examples.iter().map(Example::text).collect();
            (
                Mark::Plain,
                [group.count.to_string(), group.outcome.text().to_owned(), group.text(), examples.join("\n")],
            )
        });
        body += &html::table(&["Instances", "Outcome", "First difference", "Examples"], rows);
        for (process_id, model) in &self.diagrams {
            let mut counts = BTreeMap::<&str, u64>::new();
            let groups = self.groups.values().filter(|group| group.process_definition_id == *process_id);
            groups.for_each(|group| *counts.entry(&group.element_id).or_default() += group.count);
            let mark = |id: &str| counts.get(id).map_or(Mark::Plain, |count| Mark::Differs(*count));
            let _ = write!(body, "<h2>{}</h2>{}", escape(process_id), html::diagrams(&model.file, &mark));
        }
        html::page("Replay report", &body)
    }
}
