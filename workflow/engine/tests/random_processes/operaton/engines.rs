//! The two engines, with the same requests and the same view of their results.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_record::RejectionType;

use super::super::graph::{Graph, Kind};
use super::super::xml::Xml;
use super::dialect;
use crate::common::harness::{Cause, Harness, config};

/// Ends a request that loops without a wait state.
const RECORDS_MAX: usize = 10_000;

/// `job` is a position in [`Outcome::jobs`].
#[derive(Clone, Copy, Debug)]
pub enum Request {
    Start { x: u64 },
    Complete { job: usize, x: Option<u64> },
    Throw { job: usize, code: u64 },
}

#[derive(Clone, Debug, PartialEq)]
pub enum Failure {
    UncaughtError,
    /// The process loops without a wait state.
    Endless,
    Other(String),
}

/// The result of a request. All lists are sorted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    /// The elements that were activated, and the sequence flows that were taken.
    pub steps: Vec<String>,
    /// The elements of the open jobs. The jobs of one element are in the order of their creation.
    pub jobs: Vec<String>,
    /// The processes of the active instances.
    pub processes: Vec<String>,
    pub failure: Option<Failure>,
}

impl Outcome {
    fn new(
        graph: &Graph,
        mut steps: Vec<String>,
        jobs: &[(String, i64)],
        mut processes: Vec<String>,
    ) -> Self {
        // Operaton enters a join once for each token. The flow that leaves it shows when it has fired.
        steps.retain(|id| {
            id.contains("_flow") || node_of(id).is_some_and(|at| !matches!(graph.0[at].kind, Kind::Join(_)))
        });
        steps.sort_unstable();
        processes.sort_unstable();
        Self {
            steps,
            jobs: jobs.iter().map(|(element, _)| element.clone()).collect(),
            processes,
            failure: None,
        }
    }
}

pub fn node_of(id: &str) -> Option<usize> {
    id.strip_prefix('n')?.parse().ok()
}

fn variables(x: Option<u64>) -> Value {
    x.map_or(json!({}), |x| json!({"x": x}))
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

/// A Java virtual machine that runs `Oracle.java`. It exits when its input is closed.
pub struct Operaton {
    process: Child,
    output: BufReader<ChildStdout>,
    jobs: Vec<(String, i64)>,
}

impl Operaton {
    pub fn start() -> Self {
        let home = PathBuf::from(
            std::env::var_os("OPERATON").expect("./test operaton installs Operaton and sets OPERATON"),
        );
        let mut process = Command::new("java")
            .args([
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-Xms128m",
                "-Dslf4j.internal.verbosity=ERROR",
                "-cp",
            ])
            .args([&format!("{0}/classes:{0}/lib/*", home.display()), "Oracle"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Java starts");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));
        Self { process, output, jobs: Vec::new() }
    }

    pub fn send(&mut self, graph: &Graph, request: Request) -> Outcome {
        let request = match request {
            Request::Start { x } => {
                json!({"start": "n0", "files": dialect::files(graph), "variables": {"x": x}})
            }
            Request::Complete { job, x } => json!({"complete": self.jobs[job].1, "variables": variables(x)}),
            Request::Throw { job, code } => {
                json!({"throw": self.jobs[job].1, "code": format!("error{code}")})
            }
        };
        let input = self.process.stdin.as_mut().expect("a pipe");
        input.write_all(format!("{request}\n").as_bytes()).expect("Operaton is running");
        let mut line = String::new();
        self.output.read_line(&mut line).expect("Operaton is running");
        let response: Value = serde_json::from_str(&line).expect("a response from Operaton");
        let list = |name: &str| response[name].as_array().expect("a list").iter();
        self.jobs =
            list("jobs").map(|job| (text(&job[1]), text(&job[0]).parse().expect("a number"))).collect();
        self.jobs.sort_unstable();
        let failure = response["exception"].as_str().map(|exception| match exception {
            _ if exception.contains("ENGINE-02042") => Failure::UncaughtError,
            _ if exception.contains("the request does not end")
                || exception.contains("StackOverflowError") =>
            {
                Failure::Endless
            }
            _ => Failure::Other(exception.to_owned()),
        });
        let processes = list("processes").map(|process| text(&process[1])).collect();
        Outcome { failure, ..Outcome::new(graph, list("steps").map(text).collect(), &self.jobs, processes) }
    }
}

impl Drop for Operaton {
    fn drop(&mut self) {
        self.process.wait().expect("a child process");
    }
}

pub struct Tidemill {
    pub harness: Harness,
    jobs: Vec<(String, i64)>,
    processes: BTreeMap<i64, String>,
    /// The node and the parent of every element instance that has existed.
    instances: BTreeMap<i64, (usize, i64)>,
}

impl Tidemill {
    pub fn new(commands_in_batch: usize) -> Self {
        let harness = Harness::with(EngineConfig { max_commands_in_batch: commands_in_batch, ..config() });
        Self { harness, jobs: Vec::new(), processes: BTreeMap::new(), instances: BTreeMap::new() }
    }

    pub fn send(&mut self, graph: &Graph, request: Request) -> Outcome {
        let (harness, jobs) = (&mut self.harness, &self.jobs);
        let first = harness.records.len();
        let (value_type, intent, key, value) = match request {
            Request::Start { x } => {
                harness.deploy_bytes(&Xml::plain(graph).resources());
                (
                    "PROCESS_INSTANCE_CREATION",
                    "CREATE",
                    -1,
                    json!({"bpmnProcessId": "n0", "variables": {"x": x}}),
                )
            }
            Request::Complete { job, x } => {
                ("JOB", "COMPLETE", jobs[job].1, json!({"variables": variables(x)}))
            }
            Request::Throw { job, code } => {
                ("JOB", "THROW_ERROR", jobs[job].1, json!({"errorCode": format!("error{code}")}))
            }
        };
        harness.command_only(value_type, intent, key, &value);
        while harness.engine.has_pending() && harness.records.len() < first + RECORDS_MAX {
            harness.run(Cause::Pending);
        }
        let mut outcome = self.read(graph, first);
        if self.harness.engine.has_pending() {
            outcome.failure = Some(Failure::Endless);
        } else if let Some(refusal) =
            self.harness.answers.iter().find(|it| it.rejection_type != RejectionType::NullVal)
        {
            outcome.failure = Some(Failure::Other(refusal.reason.clone()));
        }
        outcome
    }

    /// The keys and the nodes of an element instance and of those around it, including the calling ones.
    pub fn around(&self, key: i64) -> impl Iterator<Item = (i64, usize)> {
        let with_key = |key: i64| Some((key, *self.instances.get(&key)?));
        std::iter::successors(with_key(key), move |(_, (_, parent))| with_key(*parent))
            .map(|(key, (node, _))| (key, node))
    }

    /// Operaton creates the jobs of a request depth first.
    fn add_jobs(&mut self, mut jobs: Vec<(i64, (String, i64))>) {
        jobs.sort_by_cached_key(|(owner, _)| {
            self.around(*owner).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>()
        });
        self.jobs.extend(jobs.into_iter().map(|(_, job)| job));
        self.jobs.sort_by(|one, other| one.0.cmp(&other.0));
    }

    fn read(&mut self, graph: &Graph, first: usize) -> Outcome {
        let (mut steps, mut new_jobs, mut failure, mut job_incident) = (Vec::new(), Vec::new(), None, None);
        for record in self.harness.records[first..].iter().filter(|record| record["recordType"] == "EVENT") {
            let (key, value) = (record["key"].as_i64().expect("a key"), &record["value"]);
            let kind = ["valueType", "intent"].map(|name| record[name].as_str().expect("a name"));
            let number = |name: &str| value[name].as_i64().expect("a key");
            if let (["PROCESS_INSTANCE", "ELEMENT_ACTIVATING"], Some(node)) =
                (kind, value["elementId"].as_str().and_then(node_of))
            {
                let parent =
                    if number("flowScopeKey") < 0 { "parentElementInstanceKey" } else { "flowScopeKey" };
                self.instances.insert(key, (node, number(parent)));
            }
            match (kind, value["bpmnElementType"].as_str()) {
                (["PROCESS_INSTANCE", "ELEMENT_ACTIVATING"], Some("PROCESS")) => {
                    self.processes.insert(key, text(&value["elementId"]));
                }
                (["PROCESS_INSTANCE", "ELEMENT_COMPLETED" | "ELEMENT_TERMINATED"], _) => {
                    drop(self.processes.remove(&key))
                }
                (_, Some("MULTI_INSTANCE_BODY")) => {}
                (["PROCESS_INSTANCE", "ELEMENT_ACTIVATING" | "SEQUENCE_FLOW_TAKEN"], _) => {
                    steps.push(text(&value["elementId"]))
                }
                (["JOB", "CREATED"], _) => {
                    new_jobs.push((number("elementInstanceKey"), (text(&value["elementId"]), key)))
                }
                (["JOB", "ERROR_THROWN"], _) if value["elementId"] == "NO_CATCH_EVENT_FOUND" => {}
                (["JOB", "COMPLETED" | "CANCELED" | "ERROR_THROWN"], _) => {
                    self.jobs.retain(|(_, job)| *job != key);
                    new_jobs.retain(|(_, (_, job))| *job != key);
                }
                (["INCIDENT", "CREATED"], _) if value["errorType"] == "UNHANDLED_ERROR_EVENT" => {
                    failure = Some(Failure::UncaughtError);
                    job_incident = (value["jobKey"] != -1).then_some(key);
                }
                (["INCIDENT" | "ERROR", "CREATED"], _) => failure = Some(Failure::Other(value.to_string())),
                _ => {}
            }
        }
        // The job is open again afterwards, as it is in Operaton after the rollback.
        if let Some(incident) = job_incident {
            self.harness.resolve(incident);
        }
        self.add_jobs(new_jobs);
        Outcome {
            failure,
            ..Outcome::new(graph, steps, &self.jobs, self.processes.values().cloned().collect())
        }
    }
}
