//! Named limits that job types and the hosts of the REST connector share.

use std::collections::BTreeMap;

use serde_json::json;
use tidemill_record::host_key;
use tidemill_record::value::CONNECTOR_WORKER;

use super::{Topic, policy};
use crate::common::bpmn::{flows, process, start, task_of};
use crate::common::commands::rejection;
use crate::common::random_numbers::{Random, seeds};

const REST: &str = "io.camunda:http-json:1";
const HOUR_MS: i64 = 3_600_000;

impl Topic {
    /// Each of the processes `a`, `b` and `rest` has one task.
    fn with_types(partition_count: u32) -> Self {
        let mut topic = Self::new(partition_count, "");
        let model = |(id, job_type)| {
            process(id, &[start(), task_of("task", job_type, "", ""), flows(&["start", "task"])])
        };
        topic.0.partitions[0].deploy_bytes(&[("a", "a"), ("b", "b"), ("rest", REST)].map(model));
        topic.run(0);
        topic
    }

    /// Changes the named limit `api` or `other`, or the policy of a job type. Returns the reason of a rejection.
    fn try_change(&mut self, name: &str, settings: &str) -> String {
        let mut command = policy(u32::from(!["api", "other"].contains(&name)), settings);
        (command["type"], command["fromConnector"]) = (name.into(), true.into());
        let is_rejected =
            !rejection(&self.0.partitions[0].command("JOB_POLICY", "SET", -1, &command)).is_empty();
        self.run(0);
        if is_rejected { self.0.partitions[0].answers.last().unwrap().reason.clone() } else { String::new() }
    }

    fn change(&mut self, name: &str, settings: &str) {
        assert_eq!(self.try_change(name, settings), "");
    }

    /// Polls each partition once, as the connector. Returns the jobs with their instances.
    fn take(&mut self, job_type: &str) -> Vec<(i64, i64)> {
        self.run(0);
        let poll = json!({"type": job_type, "timeout": HOUR_MS, "maxJobsToActivate": 1_000, "worker": CONNECTOR_WORKER});
        let mut jobs = Vec::new();
        for batch in self.0.partitions.iter_mut().map(|partition| partition.poll(&poll)) {
            let pairs = batch["jobKeys"].as_array().unwrap().iter().zip(batch["jobs"].as_array().unwrap());
            jobs.extend(
                pairs.map(|(key, job)| (key.as_i64().unwrap(), job["processInstanceKey"].as_i64().unwrap())),
            );
        }
        jobs
    }

    fn call(&mut self, index: usize, url: &str) -> i64 {
        self.0.partitions[index].create("rest", json!({"url": url}))
    }
}

#[test]
fn a_type_without_workers_gives_up_a_shared_limit() {
    let mut topic = Topic::with_types(2);
    topic.change("api", "concurrency=1");
    ["a", "b"].into_iter().for_each(|job_type| topic.change(job_type, "limit=api"));
    topic.0.partitions[1].create("a", json!({}));
    topic.run(0);
    (0..3).for_each(|_| _ = topic.0.partitions[0].create("b", json!({})));
    assert!(topic.take("b").is_empty());
    topic.run(1_000);
    for _ in 0..3 {
        let [(job, _)] = topic.take("b")[..] else { panic!("the permit does not go back to the other type") };
        topic.of_key(job).complete(job, json!({}));
    }
    assert_eq!([(); 2].map(|()| topic.take("a").len()), [0, 1]);
    topic.0.check_replay();
}

#[test]
fn a_canceled_call_keeps_its_permit_until_it_is_aborted_or_times_out() {
    let mut topic = Topic::with_types(1);
    topic.change(REST, "hostConcurrency=1");
    (0..3).for_each(|_| _ = topic.call(0, "https://a.example/x"));
    for is_aborted in [true, false] {
        let [(job, instance)] = topic.take(REST)[..] else { panic!("one call is permitted") };
        topic.of_key(job).cancel(instance);
        assert!(topic.take(REST).is_empty());
        match is_aborted {
            true => drop(topic.of_key(job).command("JOB", "YIELD", job, &json!({}))),
            false => topic.run(HOUR_MS),
        }
    }
    assert_eq!(topic.take(REST).len(), 1);
    topic.0.check_replay();
}

#[test]
fn canceled_calls_count_towards_a_changed_policy() {
    // The larger number needs several steps to count.
    for count in [1, 600] {
        let mut topic = Topic::with_types(1);
        topic.change(REST, &format!("hostConcurrency={count}"));
        (0..=count).for_each(|_| _ = topic.call(0, "https://a.example/x"));
        let mut jobs = Vec::new();
        while jobs.len() < count {
            jobs.extend(
                Some(topic.take(REST)).filter(|it| !it.is_empty()).expect("more calls are permitted"),
            );
        }
        jobs.iter().for_each(|(job, instance)| _ = topic.of_key(*job).cancel(*instance));
        for key in ["key==customer", "key="] {
            topic.change(REST, key);
            assert!(topic.take(REST).is_empty(), "{count}, {key}");
        }
        topic.of_key(jobs[0].0).command("JOB", "YIELD", jobs[0].0, &json!({}));
        assert_eq!(topic.take(REST).len(), 1);
        topic.0.check_replay();
    }
}

#[test]
fn the_result_of_a_call_waits_for_a_suspended_instance() {
    let mut topic = Topic::with_types(1);
    topic.change(REST, "hostConcurrency=1");
    let instances = [(); 2].map(|()| topic.call(0, "https://a.example"));
    let [(job, _)] = topic.take(REST)[..] else { panic!("one call is permitted") };
    topic.of_key(job).suspend(instances[0]);
    assert_eq!(
        rejection(&topic.of_key(job).command("JOB", "UPDATE_TIMEOUT", job, &json!({"timeout": 9}))),
        ""
    );
    assert_eq!(rejection(&topic.of_key(job).complete(job, json!({"result": 1}))), "");
    assert_eq!(topic.take(REST).len(), 1);
    topic.run(10);
    assert!(topic.take(REST).is_empty() && !topic.of_key(job).is_completed(instances[0]));
    topic.of_key(job).resume(instances[0]);
    assert!(topic.of_key(job).is_completed(instances[0]));
    topic.0.check_replay();
}

#[test]
fn a_host_from_a_secret_is_remembered_briefly() {
    let mut topic = Topic::with_types(1);
    topic.change(REST, "hostConcurrency=9");
    topic.change("api", "hosts=a.example paused=true");
    topic.call(0, "{{secrets.BASE}}/1");
    let [(job, _)] = topic.take(REST)[..] else { panic!("the host is not known") };
    topic.of_key(job).command("JOB", "YIELD", job, &json!({"hostKey": host_key::of("a.example", 443)}));
    topic.call(0, "{{secrets.BASE}}/2");
    assert!(topic.take(REST).is_empty());
    // The secret may have changed by now.
    topic.run(2_000);
    topic.call(0, "{{secrets.BASE}}/3");
    assert_eq!(topic.take(REST).len(), 1);
    topic.change("api", "paused=false");
    assert_eq!(topic.take(REST).len(), 2);
}

#[test]
fn a_key_keeps_its_order_across_hosts_and_without_workers() {
    for partition_count in [1, 3] {
        let mut topic = Topic::with_types(partition_count);
        topic.change(REST, "hostConcurrency=9 key==customer keyConcurrency=1");
        let instances = Vec::from_iter((0..12).map(|number| {
            topic.run(600);
            topic.call(
                number % partition_count as usize,
                ["http://a", "http://b"][usize::from(number % 4 == 3)],
            )
        }));
        let mut order = Vec::new();
        for _ in 0..30 {
            topic.run(60);
            for (job, instance) in topic.take(REST) {
                topic.of_key(job).complete(job, json!({}));
                order.push(instance);
            }
        }
        assert_eq!(order, instances);
    }
}

#[test]
fn a_restricted_worker_stays_within_the_limit_of_a_host() {
    let mut topic = Topic::with_types(1);
    let other = process("other", &[start(), task_of("task", REST, "", ""), flows(&["start", "task"])]);
    topic.0.partitions[0].deploy_bytes(&[other]);
    topic.change(REST, "hostConcurrency=2");
    topic.0.partitions[0].create("other", json!({"url": "http://a"}));
    (0..5).for_each(|_| _ = topic.call(0, "http://a"));
    topic.run(0);
    let poll = json!({"type": REST, "timeout": HOUR_MS, "maxJobsToActivate": 9, "processIds": ["rest"]});
    let batch = topic.0.partitions[0].poll(&poll);
    let jobs = batch["jobKeys"].as_array().unwrap();
    assert!(jobs.len() == 2 && jobs[0] != jobs[1], "{batch}");
}

#[test]
fn references_and_hosts_are_checked() {
    let mut topic = Topic::with_types(1);
    assert!(topic.try_change("api", "paused=true").contains("does not exist"));
    assert!(topic.try_change("api", "hosts=*.example").contains("without a scheme or wildcards"));
    assert!(topic.try_change("api", "key==1").contains("is not a setting"));
    topic.change("api", "hosts=a.example");
    topic.change("a", "limit=api");
    assert!(topic.try_change("other", "hosts=b.example,A.example").contains("'api' has one of its hosts"));
    assert!(topic.try_change("api", "hosts=").contains("'a' uses it"));
}

/// The names of the limits that a job counts towards.
fn limits_of((job_type, host, customer): (&str, u64, u64)) -> Vec<String> {
    let mut names = vec![job_type.to_owned(), format!("{job_type} key {customer}")];
    names.extend((job_type == REST).then(|| format!("host {host}")));
    names.extend((job_type != REST || host == 0).then(|| "api".to_owned()));
    names
}

/// After random work and changes, no limit is exceeded, and each waiting job has a limit that is reached.
#[test]
fn shared_limits_are_reached_and_never_exceeded() {
    for seed in seeds(12) {
        let (mut random, mut topic) = (Random::new(seed), Topic::with_types(1 + seed as u32 % 3));
        let (mut jobs, mut active) = (BTreeMap::new(), BTreeMap::<i64, i64>::new());
        topic.change("api", "hosts=h0.example");
        for _ in 0..5 {
            let mut counts = BTreeMap::new();
            for name in ["api", "a", "b", REST] {
                let [own, key, host] = [(); 3].map(|()| *random.pick(&[1, 2, 5, 100]).unwrap());
                let more = match name {
                    "api" => String::new(),
                    REST => format!("hostConcurrency={host} key==customer keyConcurrency={key}"),
                    _ if random.below(2) == 0 => format!("limit=api key==customer keyConcurrency={key}"),
                    _ => "limit=api key= keyConcurrency=".to_owned(),
                };
                topic.change(name, &format!("concurrency={own} {more}"));
                counts.insert(name.to_owned(), own);
                counts.extend((0..3).map(|it| {
                    (format!("{name} key {it}"), if more.contains("==") { key } else { usize::MAX })
                }));
                counts.extend((0..3).map(|it| (format!("host {it}"), host)));
            }
            let room =
                |jobs: &BTreeMap<i64, (&str, u64, u64)>, active: &BTreeMap<i64, i64>, instance: &i64| {
                    let count =
                        |name: &String| active.keys().filter(|it| limits_of(jobs[it]).contains(name)).count();
                    limits_of(jobs[instance]).iter().all(|name| count(name) < counts[name])
                };
            for step in 0..100 {
                let job_type = if step < 70 {
                    *random.pick(&["a", "b", REST]).unwrap()
                } else {
                    ["a", "b", REST][step % 3]
                };
                match if step < 70 { random.below(5) } else { 4 } {
                    0 | 1 => {
                        let (host, customer) = (random.below(3), random.below(3));
                        let variables =
                            json!({"url": format!("http://h{host}.example"), "customer": customer});
                        let index = random.below(topic.0.partitions.len() as u64) as usize;
                        let instance = topic.0.partitions[index]
                            .create(if job_type == REST { "rest" } else { job_type }, variables);
                        jobs.insert(instance, (job_type, host, customer));
                    }
                    2 => topic.run(random.below(1_500) as i64),
                    3 => {
                        for (instance, job) in active.clone().into_iter().filter(|_| random.below(2) == 0) {
                            topic.of_key(job).complete(job, json!({}));
                            jobs.remove(&instance);
                            active.remove(&instance);
                        }
                    }
                    _ => {
                        topic.run(60);
                        for (job, instance) in topic.take(job_type) {
                            assert!(
                                room(&jobs, &active, &instance),
                                "seed {seed}: {:?} exceeds {counts:?}",
                                jobs[&instance]
                            );
                            active.insert(instance, job);
                        }
                    }
                }
            }
            for (instance, job) in jobs.iter().filter(|(instance, _)| !active.contains_key(instance)) {
                assert!(!room(&jobs, &active, instance), "seed {seed}: {job:?} waits under {counts:?}");
            }
        }
        topic.0.check_replay();
    }
}
