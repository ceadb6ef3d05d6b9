//! Clients that wait for a process instance to receive their message get exactly one answer.

use crate::common::cluster::Cluster;
use crate::common::harness::Answer;
use crate::common::paths::{element, file, message, path, task};
use serde_json::{Value, json};
use tidemill_base::ids::PartitionId;
use tidemill_record::RejectionType;
use tidemill_record::value::{MessageCorrelationValue, Value as _};

fn cluster(seed: u64, files: &[(String, Vec<u8>)]) -> Cluster {
    let mut cluster = Cluster::new(3, seed);
    cluster.partitions[0].deploy_bytes(files);
    cluster.deliver();
    cluster.wait(30);
    cluster
}

fn waits_for_message(id: &str) -> (String, Vec<u8>) {
    let catch = element("intermediateCatchEvent", "a", "", &message("m", "=k"));
    file(id, &[path("start a end"), catch])
}

/// Correlates a message; gives its request.
fn correlate(cluster: &mut Cluster, correlation_key: &str) -> i64 {
    let partition = cluster.of_correlation_key(correlation_key);
    let value = json!({"name": "m", "correlationKey": correlation_key, "variables": {"number": 7}});
    partition.command("MESSAGE_CORRELATION", "CORRELATE", -1, &value);
    partition.last_request()
}

/// What a request was answered, with the instance that has taken the message.
fn answer(cluster: &mut Cluster, correlation_key: &str, request_id: i64) -> Result<i64, String> {
    let answers: Vec<Answer> = cluster.of_correlation_key(correlation_key).answers.clone();
    let mut of_request = answers.into_iter().filter(|answer| answer.request_id == request_id);
    let answer = of_request.next().expect("an answer");
    assert_eq!(of_request.next(), None, "one answer for a request");
    if answer.rejection_type == RejectionType::NotFound {
        return Err(answer.reason);
    }
    assert_eq!(answer.reason, "");
    Ok(MessageCorrelationValue::take(&answer.value).expect("a correlation").process_instance_key)
}

fn check_nothing_is_left(cluster: &mut Cluster) {
    cluster.wait(60);
    for partition in &cluster.partitions {
        let left: Vec<_> = partition.row_counts().into_iter().filter(|(_, count)| *count > 0).collect();
        let of_messages = |(table, _): &&(&str, usize)| {
            table.contains("message_correlations") || table.contains("retained")
        };
        assert_eq!(left.iter().find(of_messages), None);
    }
    cluster.check_replay();
}

#[test]
fn the_sender_hears_which_instance_has_taken_the_message() {
    for home in 0..3 {
        let mut cluster = cluster(1, &[waits_for_message("p")]);
        let instance = cluster.partitions[home].create("p", json!({"k": "k-1"}));
        cluster.deliver();
        let request = correlate(&mut cluster, "k-1");
        cluster.deliver();
        assert_eq!(answer(&mut cluster, "k-1", request), Ok(instance), "on partition {home}");
        assert!(cluster.partitions[home].engine.state().element(instance).is_none(), "it has gone on");
        check_nothing_is_left(&mut cluster);
    }
}

#[test]
fn a_message_that_nobody_waits_for_is_not_kept() {
    let mut cluster = cluster(1, &[waits_for_message("p")]);
    let request = correlate(&mut cluster, "k-1");
    let expected = "Expected to find subscription for message with name 'm' and correlation key 'k-1', but none was \
        found.";
    assert_eq!(answer(&mut cluster, "k-1", request), Err(expected.to_owned()));
    let instance = cluster.partitions[0].create("p", json!({"k": "k-1"}));
    cluster.deliver();
    cluster.wait(5);
    assert!(cluster.partitions[0].engine.state().element(instance).is_some(), "it waits");
}

#[test]
fn a_start_event_takes_a_message() {
    let begin = element("startEvent", "s", "", &message("m", "=k"));
    let mut cluster = cluster(1, &[file("p", &[begin, path("s a end"), task("a", "")])]);
    let request = correlate(&mut cluster, "k-1");
    let instance = answer(&mut cluster, "k-1", request).expect("an instance was started");
    let partition = cluster.of_correlation_key("k-1");
    let variables: Vec<&Value> =
        partition.records.iter().filter(|record| record["valueType"] == "VARIABLE").collect();
    assert_eq!(variables[0]["value"]["processInstanceKey"], instance);
    assert_eq!(variables[0]["value"]["value"], "7");
    check_nothing_is_left(&mut cluster);
}

/// The instance is cancelled while the message is on its way: another one gets it, or nobody.
#[test]
fn a_message_that_was_not_taken_is_another_ones_or_nobodys() {
    for others in 0..2 {
        let mut cluster = cluster(1, &[waits_for_message("p")]);
        // The message's partition is another one than the instances'.
        let key = ["k-1", "k-2"]
            .into_iter()
            .find(|key| cluster.of_correlation_key(key).config.partition_id != PartitionId::FIRST);
        let key = key.expect("keys have different partitions");
        let first = cluster.partitions[0].create("p", json!({"k": key}));
        cluster.deliver();
        let second = (others > 0).then(|| cluster.partitions[0].create("p", json!({"k": key})));
        cluster.deliver();
        let request = correlate(&mut cluster, key);
        cluster.partitions[0].cancel(first);
        cluster.deliver();
        cluster.wait(30);
        let answer = answer(&mut cluster, key, request);
        match second {
            Some(second) => assert_eq!(answer, Ok(second)),
            None => assert!(answer.unwrap_err().contains("none was found")),
        }
        check_nothing_is_left(&mut cluster);
    }
}
