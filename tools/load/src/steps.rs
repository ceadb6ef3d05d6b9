//! Measures the latency of steps: the time from the completion of a job until the worker receives the next one.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The tasks of an order that are directly followed by another job of the same instance.
const FOLLOWED_TASKS: [&str; 4] = ["validate", "screen", "label", "invoice"];

/// The steps that are in progress, by process instance. Each order has at most one.
#[derive(Debug, Default)]
pub struct Steps(HashMap<i64, Instant>);

impl Steps {
    /// Notes that a worker sends the completion of a job.
    pub fn start(&mut self, instance_key: i64, element_id: &str) {
        if FOLLOWED_TASKS.contains(&element_id) {
            self.0.insert(instance_key, Instant::now());
        }
    }

    /// Notes that a worker has received a job. Returns the latency of the step that has led to it.
    pub fn end(&mut self, instance_key: i64) -> Option<Duration> {
        self.0.remove(&instance_key).map(|start| start.elapsed())
    }
}
