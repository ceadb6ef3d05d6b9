//! An instance is migrated to another process ID while a message is on its way to it, and ends its subscription before the
//! message arrives. The message goes where it would have gone without the migration.

use serde_json::json;

use crate::common::cluster::Cluster;
use crate::common::commands::rejection;
use crate::common::paths::{element, file, message, path, task};

const HOUR_MS: i64 = 3_600_000;
const PROCESSES: [&str; 3] = ["p", "q", "r"];
/// A correlation key of the second partition. The instances are on the first one.
const KEY: &str = "a";

struct Test {
    cluster: Cluster,
    /// The commands of the message's partition that have not arrived.
    delayed: Vec<(i32, Vec<u8>)>,
}

impl Test {
    fn new() -> Self {
        Self::with(&[])
    }

    fn with(more: &[String]) -> Self {
        let catch = |id: &str| element("intermediateCatchEvent", id, "", &message("m", "=id"));
        let parts = [path("start first second idle"), catch("first"), catch("second"), task("idle", "")];
        let parts = [&parts, more].concat();
        let mut cluster = Cluster::new(2, 1);
        cluster.in_order = true;
        cluster.partitions[0].deploy_bytes(&PROCESSES.map(|id| file(id, &parts)));
        Self { cluster, delayed: Vec::new() }
    }

    fn create(&mut self, process: &str) -> i64 {
        let instance = self.cluster.partitions[0].create(process, json!({"id": KEY}));
        self.cluster.deliver();
        instance
    }

    fn publish(&mut self, time_to_live: i64) {
        let partition = self.cluster.of_correlation_key(KEY);
        partition.publish("m", KEY, time_to_live, json!({"received": true}));
        self.delayed = std::mem::take(&mut partition.sent);
        assert!(!self.delayed.is_empty());
    }

    fn migrate(&mut self, instance: i64, targets: &[&str]) {
        for target in targets {
            let partition = &mut self.cluster.partitions[0];
            let index = PROCESSES.iter().position(|id| id == target).unwrap();
            let plan = json!({
                "processInstanceKey": instance,
                "targetProcessDefinitionKey": partition.keys_of("PROCESS", "CREATED")[index],
                "mappingInstructions": [{"sourceElementId": "first", "targetElementId": "first"}],
            });
            assert_eq!(
                rejection(&partition.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", instance, &plan)),
                ""
            );
            self.cluster.deliver();
        }
    }

    /// Cancels an instance. If its DELETE command is lost, the REJECT for the delayed message ends the subscription.
    fn cancel(&mut self, instance: i64, is_lost: bool) {
        self.cluster.partitions[0].cancel(instance);
        if is_lost {
            self.cluster.partitions[0].sent.clear();
        }
        self.cluster.deliver();
        self.cluster.partitions[1].sent.append(&mut self.delayed);
        self.cluster.deliver();
        self.cluster.check_replay();
    }

    fn has_received(&self, instance: i64) -> bool {
        self.cluster.partitions[0].variable(instance, "received").is_some()
    }
}

fn cases() -> impl Iterator<Item = (&'static [&'static str], bool)> {
    let migrations: [&[&str]; 4] = [&[], &["q"], &["q", "r"], &["q", "p"]];
    migrations.into_iter().flat_map(|targets| [(targets, false), (targets, true)])
}

#[test]
fn a_later_instance_of_the_original_process_receives_the_buffered_message() {
    for (targets, is_lost) in cases() {
        let mut test = Test::new();
        let instance = test.create("p");
        test.publish(HOUR_MS);
        test.migrate(instance, targets);
        test.cancel(instance, is_lost);
        let later = test.create("p");
        assert!(test.has_received(later), "{targets:?} {is_lost}");
    }
}

#[test]
fn a_waiting_instance_receives_the_message_whether_or_not_it_was_migrated_too() {
    for (targets, is_lost) in cases() {
        for (time_to_live, migrates_both) in [(0, false), (0, true), (HOUR_MS, false), (HOUR_MS, true)] {
            let mut test = Test::new();
            let (instance, other) = (test.create("p"), test.create("p"));
            test.publish(time_to_live);
            test.migrate(instance, targets);
            if migrates_both {
                test.migrate(other, targets);
            }
            test.cancel(instance, is_lost);
            let case = format!("{targets:?} {is_lost} {time_to_live} {migrates_both}");
            assert!(test.has_received(other), "{case}");
            assert!(test.cluster.partitions[0].open_jobs().is_empty(), "received twice: {case}");
        }
    }
}

#[test]
fn an_instance_of_the_target_process_does_not_receive_the_message_twice() {
    for (time_to_live, is_lost) in [(0, false), (0, true), (HOUR_MS, false), (HOUR_MS, true)] {
        let mut test = Test::new();
        let (other, instance) = (test.create("q"), test.create("p"));
        test.publish(time_to_live);
        let to_other = test.delayed.remove(0);
        test.cluster.partitions[1].sent.push(to_other);
        test.cluster.deliver();
        assert!(test.has_received(other) && !test.has_received(instance));
        test.migrate(instance, &["q"]);
        test.cancel(instance, is_lost);
        assert!(test.cluster.partitions[0].open_jobs().is_empty(), "{time_to_live} {is_lost}");
    }
}

#[test]
fn a_released_message_starts_an_instance_of_the_original_process() {
    for (targets, is_lost) in cases() {
        let start = element("startEvent", "restart", "", &message("m", "=id"));
        let mut test = Test::with(&[start, path("restart again"), task("again", "")]);
        let instance = test.create("p");
        test.publish(HOUR_MS);
        test.migrate(instance, targets);
        test.cancel(instance, is_lost);
        let started = test.cluster.partitions[1].records.iter().filter(|it| {
            it["valueType"] == "MESSAGE_START_EVENT_SUBSCRIPTION" && it["intent"] == "CORRELATED"
        });
        let processes = Vec::from_iter(started.map(|it| &it["value"]["bpmnProcessId"]));
        assert_eq!(processes, ["q", "r", "p"], "{targets:?} {is_lost}");
    }
}
