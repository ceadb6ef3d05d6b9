//! Job policies: limits across partitions, turns of keys, pauses and retries.

mod random;
mod retries;
mod sharing;

use serde_json::{Value, json};
use tidemill_record::RejectionType;
use tidemill_record::frame::{QueryFrame, StreamOpenFrame};

use crate::common::bpmn::{Resource, flows, process, start, task_with};
use crate::common::cluster::Cluster;
use crate::common::commands::rejection;
use crate::common::harness::{Cause, Harness};

/// A process with one task of the type `work`, whose priority is the variable `urgency`.
fn one_task(id: &str) -> Resource {
    let priority = r#"<zeebe:jobPriorityDefinition priority="=if urgency = null then 0 else urgency"/>"#;
    process(id, &[start(), task_with("work", priority, "", ""), flows(&["start", "work"])])
}

/// The value of a SET command for the type `work`. `settings` is a list such as `concurrency=2 rate=5/s`.
fn policy(first_partition: u32, settings: &str) -> Value {
    let pairs = settings.split_whitespace().map(|setting| setting.split_once('=').unwrap());
    let settings: Vec<Value> = pairs.map(|(name, value)| json!({"name": name, "value": value})).collect();
    json!({"firstPartition": first_partition, "type": "work", "settings": settings})
}

fn status(harness: &Harness) -> Value {
    let result =
        harness.engine.query(&QueryFrame { question: "job-policies", ..Default::default() }).unwrap();
    serde_json::from_str::<Value>(&result.json).unwrap()[0].take()
}

/// A topic whose partitions have the processes `p` and `q`.
struct Topic(Cluster);

impl Topic {
    fn new(partition_count: u32, settings: &str) -> Self {
        let mut topic = Self(Cluster::new(partition_count, 1));
        topic.0.partitions[0].deploy_bytes(&[one_task("p"), one_task("q")]);
        topic.run(0);
        if !settings.is_empty() {
            topic.set(settings);
        }
        topic
    }

    fn set(&mut self, settings: &str) {
        assert_eq!(
            rejection(&self.0.partitions[0].command("JOB_POLICY", "SET", -1, &policy(1, settings))),
            ""
        );
        self.run(0);
    }

    /// Advances the time, and lets the partitions finish their exchanges.
    fn run(&mut self, duration_ms: i64) {
        self.0.partitions.iter_mut().for_each(|partition| partition.now_ms += duration_ms);
        for _ in 0..10_000 {
            self.0.deliver();
            if self.0.partitions.iter_mut().map(|partition| partition.wait(0).len()).sum::<usize>() == 0 {
                return;
            }
        }
        panic!("the partitions never stop");
    }

    /// Creates an instance of `p`, and returns the key of its job.
    fn create(&mut self, index: usize, variables: Value) -> i64 {
        let partition = &mut self.0.partitions[index];
        partition.create("p", variables);
        *partition.keys_of("JOB", "CREATED").last().unwrap()
    }

    /// Polls each partition once.
    fn activate(&mut self) -> Vec<i64> {
        self.run(0);
        self.0.partitions.iter_mut().flat_map(|partition| partition.activate("work", 1_000)).collect()
    }

    /// Completes jobs until none is permitted, and returns them in order.
    fn work_all(&mut self) -> Vec<i64> {
        let mut order = Vec::new();
        loop {
            self.run(0);
            self.run(500);
            let jobs = self.activate();
            if jobs.is_empty() {
                return order;
            }
            jobs.iter().for_each(|job| drop(self.of_key(*job).complete(*job, json!({}))));
            order.extend(jobs);
        }
    }

    fn of_key(&mut self, key: i64) -> &mut Harness {
        &mut self.0.partitions[tidemill_record::partition_of_key(key) as usize - 1]
    }
}

#[test]
fn a_limit_of_one_visits_all_partitions_in_turn() {
    let mut topic = Topic::new(3, "concurrency=1");
    (0..12).for_each(|number| _ = topic.create(number % 3, json!({})));
    let mut order = Vec::new();
    while let [job] = topic.activate()[..] {
        assert!(topic.activate().is_empty());
        order.push(tidemill_record::partition_of_key(job));
        topic.of_key(job).complete(job, json!({}));
    }
    // The first permit was in stock.
    assert_eq!(order[1..10], order[1..4].repeat(3));
    assert_eq!((order.len(), order[1..4].iter().sum::<i64>()), (12, 1 + 2 + 3));
    topic.0.check_replay();
}

#[test]
fn the_highest_priority_of_all_partitions_gets_the_next_permit() {
    let mut topic = Topic::new(3, "concurrency=1");
    topic.create(0, json!({}));
    let mut running = topic.activate()[0];
    let jobs = [(0, 1), (1, 5), (2, 9), (1, -1), (2, 3)]
        .map(|(index, urgency)| topic.create(index, json!({"urgency": urgency})));
    for expected in [2, 1, 4, 0, 3] {
        topic.run(0);
        topic.of_key(running).complete(running, json!({}));
        running = topic.activate()[0];
        assert_eq!(running, jobs[expected]);
    }
}

#[test]
fn a_limit_that_is_not_reached_needs_no_messages() {
    let mut topic = Topic::new(2, "concurrency=100");
    let before = topic.0.partitions[1].keys_of("JOB_PERMIT", "UPDATED").len();
    for _ in 0..200 {
        let job = topic.create(1, json!({}));
        assert_eq!(topic.0.partitions[1].activate("work", 5), [job]);
        topic.of_key(job).complete(job, json!({}));
        topic.run(0);
    }
    assert_eq!(topic.0.partitions[1].keys_of("JOB_PERMIT", "UPDATED").len(), before);
}

#[test]
fn a_new_limit_counts_the_jobs_that_workers_already_have() {
    let mut topic = Topic::new(2, "");
    (0..700).for_each(|number| _ = topic.create(number % 2, json!({"customer": number % 5})));
    let mut active: Vec<i64> =
        topic.0.partitions.iter_mut().flat_map(|it| it.activate("work", 300)).collect();
    topic.set("concurrency=603 key==customer keyConcurrency=122");
    assert_eq!(topic.activate().len(), 3);
    topic.set("concurrency=");
    assert_eq!(topic.activate().len(), 7);
    let job = active.remove(0);
    topic.of_key(job).complete(job, json!({}));
    assert_eq!(topic.activate().len(), 1);
    topic.0.partitions[0].command("JOB_POLICY", "REMOVE", -1, &policy(1, ""));
    assert_eq!(topic.activate().len(), 89);
    let tables = topic.0.partitions.iter().flat_map(Harness::row_counts);
    let is_left = |(name, count): &(&str, usize)| {
        *count > 0
            && (["key", "limit", "lender", "credit", "pool", "line", "rule"]
                .iter()
                .any(|it| name.contains(it))
                && *name != "deadlines")
    };
    assert_eq!(tables.filter(is_left).collect::<Vec<_>>(), []);
    topic.0.check_replay();
}

#[test]
fn the_rate_holds_however_late_the_workers_come() {
    let mut topic = Topic::new(2, "rate=10/s burst=4");
    (0..60).for_each(|number| _ = topic.create(number % 2, json!({})));
    topic.run(60_000);
    assert_eq!(topic.activate().len(), 4);
    // A new leader grants no new burst.
    topic.0.partitions[0].engine = topic.0.partitions[0].replayed();
    let counts = [0, 99, 1, 250, 50, 5_000].map(|duration_ms| {
        topic.run(0);
        topic.run(duration_ms);
        topic.activate().len()
    });
    assert_eq!(counts, [0, 0, 1, 2, 1, 4]);
}

#[test]
fn the_rate_continues_after_the_clock_has_gone_back() {
    let mut topic = Topic::new(1, "rate=1/s");
    let time = topic.0.partitions[0].now_ms + 86_400_000;
    topic.0.partitions[0].command("CLOCK", "PIN", -1, &json!({"time": time}));
    (0..3).for_each(|_| _ = topic.create(0, json!({})));
    assert_eq!(topic.activate().len(), 1);
    topic.run(0);
    topic.0.partitions[0].command("CLOCK", "RESET", -1, &json!({}));
    assert!(topic.activate().is_empty());
    topic.run(1_000);
    assert_eq!(topic.activate().len(), 1);
    topic.0.check_replay();
}

#[test]
fn a_topic_cannot_fill_the_metadata_store_and_can_still_pause() {
    let mut harness = Harness::new();
    let mut set = |job_type: usize, settings: &str| {
        let mut command = policy(1, settings);
        command["type"] = job_type.to_string().into();
        harness.command("JOB_POLICY", "SET", -1, &command);
        harness.answers.last().unwrap().reason.clone()
    };
    let large = format!("concurrency={:0>1000}", 1);
    let reason = (0..64).map(|job_type| set(job_type, &large)).find(|reason| !reason.is_empty());
    assert!(reason.unwrap().ends_with("the policies of the topic would exceed 65536 bytes"));
    assert!((0..50).all(|job_type| set(job_type, "paused=true").is_empty()));
}

#[test]
fn an_idle_key_keeps_its_rate_and_is_then_forgotten() {
    let mut topic = Topic::new(2, "key==customer keyRate=1/min");
    let first = topic.create(1, json!({"customer": 7}));
    topic.run(50);
    assert_eq!(topic.activate(), [first]);
    topic.of_key(first).complete(first, json!({}));
    let (second, other) =
        (topic.create(0, json!({"customer": "7"})), topic.create(0, json!({"customer": 8})));
    topic.run(50);
    assert_eq!(topic.activate(), [other]);
    topic.run(0);
    topic.run(60_000);
    assert_eq!(topic.activate(), [second]);
    for job in [second, other] {
        topic.of_key(job).complete(job, json!({}));
    }
    topic.run(0);
    topic.run(60_000);
    let state = topic.0.partitions[0].engine.state();
    assert_eq!(
        (state.permit_pools.len(), state.permit_accounts.len(), state.permit_credits.len()),
        (0, 1, 2)
    );
}

#[test]
fn keys_take_turns_within_a_priority_however_the_jobs_are_polled() {
    for count in [1, 2, 5, 100] {
        let mut topic = Topic::new(1, "key==customer");
        let names = ["a1", "a2", "a3", "a4", "b1", "b2", "c1", "u1", "u2"];
        let jobs = names.map(|name| {
            topic.create(0, json!({"customer": name[..1], "urgency": i32::from(name.starts_with('u'))}))
        });
        let polls =
            std::iter::repeat_with(|| topic.0.partitions[0].activate("work", count)).take(9).flatten();
        let order: Vec<&str> =
            polls.map(|job| names[jobs.iter().position(|it| *it == job).unwrap()]).collect();
        assert_eq!(order, ["u1", "u2", "c1", "b1", "a1", "b2", "a2", "a3", "a4"], "{count} at a time");
    }
}

#[test]
fn new_keys_do_not_starve_a_key_with_a_backlog() {
    let mut topic = Topic::new(1, "key==customer");
    let backlog = [(); 3].map(|()| topic.create(0, json!({"customer": "large"})));
    let mut served = Vec::new();
    for number in 0..12 {
        topic.create(0, json!({"customer": number}));
        served.extend(topic.0.partitions[0].activate("work", 1));
    }
    assert!(backlog.iter().all(|job| served.contains(job)));
}

#[test]
fn a_new_key_passes_a_backlog_on_all_partitions() {
    for index in 0..4 {
        let mut topic = Topic::new(4, "concurrency=1 key==customer");
        (0..200).for_each(|number| _ = topic.create(number % 4, json!({"customer": "large"})));
        topic.run(0);
        let small = topic.create(index, json!({"customer": "small"}));
        let first = topic.activate()[0];
        topic.of_key(first).complete(first, json!({}));
        assert!(first == small || topic.activate() == [small], "on partition {}", index + 1);
    }
}

#[test]
fn a_job_that_no_worker_may_have_gives_up_its_permit() {
    for settings in ["concurrency=1", "key==customer keyConcurrency=1"] {
        let mut topic = Topic::new(2, settings);
        topic.create(0, json!({"urgency": 9}));
        topic.run(50);
        topic.0.partitions[1].create("q", json!({}));
        let poll = json!({"type": "work", "timeout": 9_000, "maxJobsToActivate": 1, "processIds": ["q"]});
        let counts = [(); 2].map(|()| {
            topic.run(100);
            let responses = topic.0.partitions.iter_mut().map(|it| it.poll(&poll));
            responses.filter(|batch| batch["jobKeys"] != json!([])).count()
        });
        assert_eq!(counts, [0, 1], "{settings}");
    }
}

#[test]
fn streams_wait_for_a_pause_and_for_permits_and_get_the_oldest_job() {
    let mut topic = Topic::new(1, "concurrency=1 paused=true");
    let frame =
        StreamOpenFrame { stream_id: 1, job_type: "work", timeout: 9_000, credit: 50, ..Default::default() };
    topic.0.partitions[0].engine.open_stream(&frame);
    let pushed = |topic: &mut Topic| {
        topic.run(0);
        while topic.0.partitions[0].engine.has_jobs_to_push() {
            topic.0.partitions[0].run(Cause::Streams);
        }
        topic.0.partitions[0].pushes.drain(..).map(|(_, job)| job).collect::<Vec<_>>()
    };
    let jobs = [(); 2].map(|()| topic.create(0, json!({})));
    assert!(pushed(&mut topic).is_empty() && topic.0.partitions[0].jobs_available.is_empty());
    assert_eq!((&status(&topic.0.partitions[0])["held"], topic.activate().len()), (&json!(2), 0));
    topic.set("paused=false");
    assert_eq!(topic.0.partitions[0].jobs_available, ["work"]);
    assert_eq!(pushed(&mut topic), jobs[..1]);
    topic.of_key(jobs[0]).complete(jobs[0], json!({}));
    topic.run(0);
    topic.create(0, json!({}));
    assert_eq!(pushed(&mut topic), jobs[1..]);
}

#[test]
fn a_key_that_cannot_be_evaluated_holds_its_job() {
    for limits in ["", "keyConcurrency=5"] {
        let mut topic = Topic::new(1, "");
        let old = topic.create(0, json!({"customer": {"id": 1}}));
        topic.set(&format!("key==customer {limits}"));
        assert!(status(&topic.0.partitions[0])["keyError"].as_str().unwrap().contains("'customer'"));
        let instance = topic.0.partitions[0].create("p", json!({"customer": "x".repeat(257)}));
        assert!(topic.activate().is_empty());
        let held = status(&topic.0.partitions[0]);
        assert_eq!((&held["invalidKeys"], &held["held"]), (&json!(2), &json!(2)));
        assert!(held["keyError"].as_str().unwrap().contains("has 257 bytes, and the limit is 256"));
        topic.0.partitions[0].set_variables(instance, json!({"customer": 1}), false);
        assert_eq!(topic.activate().len(), 1);
        topic.set("key==customer.id");
        assert_eq!(topic.activate(), [old]);
        assert!(topic.0.partitions[0].keys_of("INCIDENT", "CREATED").is_empty());
        topic.0.check_replay();
    }
}

#[test]
fn the_limits_of_release_0_4_are_replaced_and_keep_their_quota() {
    // With `concurrency=3 rate=5/24h burst=5 key==customer keyRate=2/24h keyBurst=2`, it has activated three of twelve jobs.
    let mut topic = Topic(Cluster::configured(2, 1, |config| config));
    topic.0.partitions[0].load(include_bytes!("../logs/0.4-limits-1.bin"));
    topic.0.partitions[1].load(include_bytes!("../logs/0.4-limits-2.bin"));
    let records = topic
        .0
        .partitions
        .iter()
        .flat_map(|it| &it.records)
        .filter(|it| it["valueType"] == "JOB_BATCH" && it["intent"] == "ACTIVATED");
    let running = Vec::from_iter(
        records.flat_map(|it| it["value"]["jobKeys"].as_array().unwrap()).map(|it| it.as_i64().unwrap()),
    );
    assert_eq!(running.len(), 3);
    assert!(topic.0.partitions[0].engine.state().permit_lenders.is_empty());
    topic.0.partitions.iter_mut().for_each(|it| it.engine.start_upgrade_scans());
    for job in running {
        topic.of_key(job).complete(job, json!({}));
    }
    assert_eq!(topic.work_all().len(), 2);
    let state = topic.0.partitions[0].engine.state();
    assert_eq!((state.permit_lenders.len(), state.permit_loans.len(), state.permit_buckets.len()), (1, 0, 0));
    topic.set("rate= burst=");
    assert_eq!(topic.work_all().len(), 1);
    topic.0.check_replay();
}

#[test]
fn used_quota_survives_every_change() {
    for change in [
        "concurrency=2",
        "key==customer",
        "paused=true",
        "rate=5/48h",
        "key==customer keyConcurrency=3",
        "maxTimeouts=1",
    ] {
        let mut topic = Topic::new(2, "rate=5/24h burst=5 concurrency=10");
        let job = topic.create(1, json!({}));
        assert_eq!(topic.0.partitions[1].activate("work", 1), [job]);
        topic.set(change);
        topic.set("paused=false");
        (0..10).for_each(|number| _ = topic.create(number % 2, json!({})));
        assert_eq!(topic.work_all().len(), 4, "{change}");
        topic.set("burst=7");
        assert_eq!(topic.work_all().len(), 2, "{change}");
    }
}

#[test]
fn keys_get_equal_shares_wherever_their_jobs_are() {
    let mut topic = Topic::new(4, "concurrency=1 key==customer");
    (0..120).for_each(|number| _ = topic.create(number % 4, json!({"customer": "large"})));
    let small = Vec::from_iter((0..20).map(|_| topic.create(2, json!({"customer": "small"}))));
    let order = topic.work_all();
    assert!(order[..41].iter().filter(|job| small.contains(job)).count() == 20 && order.len() == 140);
}

#[test]
fn the_jobs_of_a_key_start_in_the_order_of_their_creation() {
    let mut topic = Topic::new(3, "key==customer keyConcurrency=1");
    let mut jobs = Vec::new();
    for index in [2, 0, 0, 1, 0, 2, 2, 1, 1, 1, 0] {
        topic.0.partitions.iter_mut().for_each(|partition| partition.now_ms += 1);
        jobs.push(topic.create(index, json!({})));
        // Only the reports of the first partition arrive at once.
        topic.0.partitions[0].wait(0);
    }
    assert_eq!(topic.work_all(), jobs);
}

#[test]
fn equal_numbers_are_one_key() {
    let mut topic = Topic::new(1, "key==customer keyConcurrency=1");
    let jobs = [json!(1), json!(1.0), json!(1.5)].map(|number| topic.create(0, json!({"customer": number})));
    topic.run(100);
    let mut activated = topic.activate();
    activated.sort_unstable();
    assert_eq!(activated, [jobs[0], jobs[2]]);
}

#[test]
fn the_order_of_a_key_survives_changes_of_its_policy() {
    for change in ["paused=false", "paused=false key==account"] {
        let mut topic = Topic::new(3, "key==customer keyConcurrency=1 paused=true");
        let jobs = [2, 1, 0, 2, 0, 1].map(|index| {
            topic.run(1);
            topic.create(index, json!({}))
        });
        topic.run(9_000);
        topic.set(change);
        assert_eq!(topic.work_all(), jobs, "{change}");
    }
}

#[test]
fn a_job_that_leaves_does_not_pass_its_turn_to_a_younger_one() {
    for is_suspended in [false, true] {
        let mut topic = Topic::new(2, "key==customer keyConcurrency=1");
        let instance = topic.0.partitions[1].create("p", json!({}));
        let jobs = [0, 1, 0].map(|index| {
            topic.run(100);
            topic.create(index, json!({}))
        });
        topic.run(100);
        if is_suspended {
            topic.0.partitions[1].suspend(instance);
            assert!(topic.activate().is_empty());
        } else {
            topic.0.partitions[1].cancel(instance);
        }
        assert_eq!(topic.work_all(), jobs);
    }
}

#[test]
fn a_permit_in_transit_does_not_pass_to_a_younger_job() {
    let mut topic = Topic::new(2, "key==customer keyConcurrency=1");
    let instance = topic.0.partitions[1].create("p", json!({}));
    topic.0.partitions.iter_mut().for_each(|partition| partition.now_ms += 10);
    let second = topic.create(0, json!({}));
    topic.run(10);
    let third = topic.create(1, json!({}));
    topic.run(0);
    topic.0.partitions[0].wait(100);
    assert!(!topic.0.partitions[0].sent.is_empty(), "the grant is in transit");
    topic.0.partitions[1].now_ms += 100;
    topic.0.partitions[1].cancel(instance);
    assert_eq!(topic.work_all(), [second, third]);
}

#[test]
fn a_job_from_before_a_rate_is_neither_charged_nor_refunded() {
    let cases = [
        ("", "rate=2/24h burst=2"),
        ("", "rate=2/24h burst=2 key==customer"),
        ("concurrency=9", "rate=2/24h burst=2"),
        ("concurrency=9", "rate=2/24h burst=2 key==customer"),
        ("rate=1000/s key==customer keyConcurrency=50", "keyRate=2/24h keyBurst=2"),
    ];
    for (before, change) in cases {
        let mut topic = Topic::new(1, before);
        (0..9).for_each(|_| _ = topic.create(0, json!({})));
        topic.run(0);
        let early = topic.0.partitions[0].activate("work", 3);
        topic.run(1);
        topic.set(change);
        assert_eq!((early.len(), topic.work_all().len()), (3, 2), "{before}, {change}");
        early.iter().for_each(|job| drop(topic.of_key(*job).command("JOB", "YIELD", *job, &json!({}))));
        topic.run(60_000);
        assert!(topic.work_all().is_empty(), "{before}, {change}");
    }
}

#[test]
fn a_pause_keeps_the_refund_of_a_returned_job() {
    let mut topic = Topic::new(2, "rate=2/24h burst=2");
    (0..4).for_each(|number| _ = topic.create(number % 2, json!({})));
    let jobs = topic.activate();
    topic.run(10);
    topic.set("paused=true");
    topic.of_key(jobs[0]).command("JOB", "YIELD", jobs[0], &json!({}));
    topic.set("paused=false");
    topic.run(60_000);
    assert_eq!((jobs.len(), topic.work_all().len()), (2, 1));
}

#[test]
fn a_partition_that_stops_responding_does_not_collect_the_permits() {
    let mut topic = Topic::new(2, "concurrency=6");
    (0..80).for_each(|number| _ = topic.create(number % 2, json!({})));
    topic.run(0);
    let first = &mut topic.0.partitions[0];
    for _ in 0..8 {
        for job in first.activate("work", 1) {
            first.complete(job, json!({}));
        }
        first.wait(0);
        first.wait(1_000);
    }
    assert_eq!(first.activate("work", 9).len(), 2);
    topic.0.partitions[1].now_ms += 8_000;
    assert!(topic.work_all().len() > 60);
    assert_eq!(status(&topic.0.partitions[1])["held"], 0);
}

#[test]
fn a_returned_job_costs_no_permit_and_no_quota() {
    let mut topic = Topic::new(2, "concurrency=1 rate=2/24h burst=2");
    (0..4).for_each(|number| _ = topic.create(number % 2, json!({})));
    for _ in 0..5 {
        let [job] = topic.activate()[..] else { panic!("one job is permitted") };
        topic.run(0);
        topic.of_key(job).command("JOB", "YIELD", job, &json!({}));
    }
    assert_eq!(topic.work_all().len(), 2);
}

#[test]
fn an_unavailable_partition_prevents_only_new_and_stricter_limits() {
    let mut topic = Topic::new(2, "concurrency=5");
    let mut set = |settings: &str| {
        let mut command = policy(1, settings);
        command["unavailable"] = json!([2]);
        let harness = &mut topic.0.partitions[0];
        harness.command("JOB_POLICY", "SET", -1, &command);
        harness.answers.last().unwrap().reason.contains("partition 2 is unavailable")
    };
    let refused = [
        "concurrency=4",
        "rate=1/s",
        "key==1",
        "concurrency=6",
        "paused=true",
        "paused=false",
        "maxTimeouts=1",
    ]
    .map(&mut set);
    assert_eq!(refused, [true, true, true, false, false, false, false]);
    assert_eq!(status(&topic.0.partitions[0])["settings"]["concurrency"], "6");
    topic.run(0);
    (0..9).for_each(|_| _ = topic.create(0, json!({})));
    assert_eq!(topic.activate().len(), 6);
}

#[test]
fn lost_entries_and_purges_lose_no_permit() {
    for (index, is_purge) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut topic = Topic::new(2, "concurrency=2 key==customer keyConcurrency=2");
        let kept_count = topic.0.partitions[index].log.len();
        (0..2).for_each(|number| _ = topic.create(number, json!({})));
        assert_eq!(topic.activate().len(), 2);
        topic.run(0);
        if is_purge {
            topic.0.partitions[index].command("PURGE", "PURGE", -1, &json!({}));
        } else {
            topic.0.partitions[index].undo_to(kept_count);
            topic.0.partitions[index].command("CLUSTER", "RECOVER", -1, &json!({}));
        }
        (0..3).for_each(|_| _ = topic.create(1 - index, json!({})));
        assert_eq!(topic.activate().len(), 1, "partition {}, purge {is_purge}", index + 1);
        topic.0.check_replay();
    }
}

#[test]
fn invalid_policies_are_refused_by_name() {
    let mut harness = Harness::new();
    for (settings, expected) in [
        ("concurrency=0", "'concurrency' is '0' and must be a whole number from 1"),
        ("concurrency=1.5", "'concurrency' is '1.5'"),
        ("rate=10", "'rate' is '10' and must be a positive number per period"),
        ("rate=0/s", "'rate' is '0/s'"),
        ("rate=1/0s", "'rate' is '1/0s'"),
        ("rate=1/8d", "'rate' is '1/8d'"),
        ("rate=0.00000000000000000001/s", "'rate' is"),
        ("burst=2", "'burst' needs the setting 'rate'"),
        ("keyRate=1/s", "'keyRate' needs the setting 'key'"),
        ("key=customer", "'key' is 'customer' and must be a FEEL expression"),
        ("key==1+", "'key' is invalid"),
        ("retryBackoff=P1M", "'retryBackoff' is 'P1M'"),
        ("retryBackoff=2s retryBackoffMax=1s", "'retryBackoffMax' is shorter"),
        ("retryJitter=NaN", "'retryJitter' is 'NaN'"),
        ("maxTimeouts=-1", "'maxTimeouts' is '-1'"),
        ("paused=yes", "'paused' is 'yes'"),
        ("limits=1", "'limits' is not a setting; the settings are concurrency, rate"),
        ("limit=crm", "the job limit 'crm' does not exist"),
        ("hostConcurrency=1", "is set by the connector's option"),
        ("paused=false", "it has no policy"),
    ] {
        harness.command("JOB_POLICY", "SET", -1, &policy(1, settings));
        let reason = &harness.answers.last().unwrap().reason;
        assert!(reason.contains(expected), "{settings}: {reason}");
    }
    harness.command("JOB_POLICY", "SET", -1, &policy(2, "concurrency=1"));
    assert_eq!(harness.answers.last().unwrap().rejection_type, RejectionType::NotFound);
    assert!(harness.engine.state().metadata.is_empty() && harness.engine.state().job_policies.is_empty());
}

#[test]
fn a_deleted_topic_takes_its_policies_with_it() {
    let mut harness = Harness::new();
    harness.command(
        "TOPIC",
        "CREATE",
        -1,
        &json!({"name": "t", "partitionCount": 1, "replicationFactor": 1}),
    );
    let policy_count = |harness: &Harness| {
        harness.engine.state().metadata_entries().filter(|it| it.name.starts_with("job-")).count()
    };
    harness.command("JOB_POLICY", "SET", -1, &policy(2, "concurrency=1"));
    assert!(policy_count(&harness) == 1 && harness.engine.state().job_policies.is_empty());
    harness.command("TOPIC", "DELETE", -1, &json!({"name": "t", "firstPartition": 2}));
    assert!(policy_count(&harness) == 0 && harness.engine.state().distributions.is_empty());
}
