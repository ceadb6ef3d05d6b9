//! Calls through the request logic of a gateway thread, without sockets: what the gateway itself does for a call, whose
//! instructions are counted. The HTTP/2 library is not in it.

use tidemill_cluster::{Topic, TopicDirectory};
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::FRAME_BYTES_MAX;
use tidemill_core::ring::{Consumer, Producer, ring};
use tidemill_core::wake::{Sleeper, waker};
use tidemill_dispatch::ShardLink;
use tidemill_dispatch::simulated::Reply;
use tidemill_dispatch::simulated::{CallResult, SimulatedConfig, SimulatedGateway};
use tidemill_grpc::proto::gateway::CreateProcessInstanceRequest;
use tidemill_grpc::requests;
use tidemill_record::frame::{AnswerFrame, CommandFrame, FrameKind, encoded};
use tidemill_record::value::{ProcessInstanceCreationValue, Value};
use tidemill_record::{Intent, ProcessInstanceCreationIntent, ValueType};

const RING_BYTES: usize = 256 * 1024;
const NS_PER_CALL: u64 = 1_000_000;

/// The other end of the rings: it answers each command at once.
struct Shard {
    commands: Consumer,
    answers: Producer,
    /// What rings wake. Nobody sleeps here.
    _sleepers: [Sleeper; 2],
}

impl Shard {
    fn answer(&mut self, key: i64, value: &[u8]) {
        let frame = self.commands.read().expect("the gateway has sent a command");
        let command = CommandFrame::take(&frame).expect("a frame of the gateway");
        let answer = AnswerFrame {
            request_id: command.request_id,
            partition_id: command.partition_id,
            value_type: ValueType::ProcessInstanceCreation,
            intent: i32::from(Intent::from(ProcessInstanceCreationIntent::Created).0),
            key,
            value,
            ..AnswerFrame::default()
        };
        self.answers.send(FrameKind::Answer as u32, &encoded(&answer)).expect("the ring has room");
    }
}

fn gateway() -> (SimulatedGateway, Shard) {
    let (gateway_sleeper, gateway_waker) = waker().expect("the system gives an eventfd");
    let (shard_sleeper, shard_waker) = waker().expect("the system gives an eventfd");
    let (producer, commands) =
        ring(RING_BYTES, FRAME_BYTES_MAX, shard_waker.clone(), Some(gateway_waker.clone()));
    let (answers, consumer) = ring(RING_BYTES, FRAME_BYTES_MAX, gateway_waker, Some(shard_waker));
    let config = SimulatedConfig {
        thread: 0,
        topics: TopicDirectory::new(Topic::default_one(1, 1)).into(),
        request_timeout_ms: 15_000,
        long_poll_ms: 10_000,
        started_ms: 0,
    };
    let link = ShardLink { producer, consumer, partitions: vec![PartitionId::FIRST] };
    let shard = Shard { commands, answers, _sleepers: [gateway_sleeper, shard_sleeper] };
    (SimulatedGateway::new(&config, vec![link]), shard)
}

/// Creates so many instances, one after the other.
pub fn walk(count: u64) {
    let (mut gateway, mut shard) = gateway();
    let request = CreateProcessInstanceRequest {
        bpmn_process_id: "order".to_owned(),
        version: -1,
        variables: r#"{"orderId": "A-17", "total": 1250}"#.to_owned(),
        ..Default::default()
    };
    let key = 1 << 51;
    let created = ProcessInstanceCreationValue {
        bpmn_process_id: "order",
        version: 1,
        process_instance_key: key,
        ..Default::default()
    };
    let (created, mut results) = (encoded(&created), Vec::new());
    for number in 0..count {
        let now_ns = number * NS_PER_CALL;
        gateway
            .start_call(requests::create(request.clone()).expect("it is valid").into(), now_ns)
            .expect("the partition is there");
        shard.answer(key, &created);
        gateway.turn(now_ns, &mut results);
        let Some((_, CallResult::Reply(Reply::Event(event)))) = results.pop() else {
            panic!("no response came")
        };
        assert!(
            event
                .value()
                .is_ok_and(|created: ProcessInstanceCreationValue<'_>| created.process_instance_key == key)
        );
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn calls_are_answered() {
        super::walk(3);
    }
}
