//! Hubs and listeners over the machine's own network, on both real backends.

use std::io::Write;
use std::net::TcpStream;
use std::sync::atomic::Ordering;

use crate::common::{Broker, CLUSTER, Received, drive, introduce, on_each, shard_of};
use tidemill_core::time::Clock;
use tidemill_net::limits::CONTACT_NODE_FIRST;
use tidemill_net::{Hello, SendError};

const PARTITION_COUNT: u32 = 8;

/// Each shard of each broker sends one frame per partition to each other broker.
fn send_all(brokers: &mut [Broker], text: &str) -> usize {
    let nodes: Vec<u32> = brokers.iter().map(|broker| broker.node).collect();
    let mut count = 0;
    for broker in brokers.iter_mut() {
        for (number, shard) in broker.shards.iter_mut().enumerate() {
            for node in nodes.iter().filter(|node| **node != broker.node) {
                for partition in 1..=PARTITION_COUNT {
                    let body = format!("{text} of shard {number} to {partition}");
                    let (first, second) = body.as_bytes().split_at(7);
                    shard.hub.send(*node, partition, 3, &[first, second]).expect("room");
                    count += 1;
                }
            }
        }
    }
    count
}

fn received(brokers: &[Broker]) -> usize {
    brokers.iter().map(|broker| broker.inboxes().count()).sum()
}

/// The hello of an unknown broker 9 to partition 1 of broker 2.
fn hello_of_unknown_broker(link: u32) -> Hello {
    Hello {
        cluster_id: CLUSTER,
        node: 9,
        receiver: 2,
        partition: 1,
        incarnation: 1,
        shard: 0,
        level: tidemill_core::level::Level::LATEST.number().into(),
        link,
        name_id: 0,
    }
}

#[test]
fn brokers_of_one_two_and_four_shards_mix() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers: Vec<_> =
            [(1, 1), (2, 2), (3, 4)].map(|(node, count)| Broker::start(choice, node, count)).into();
        introduce(&mut brokers);
        let count = send_all(&mut brokers, "first");
        drive(&mut brokers, &clock, "all frames", |brokers| received(brokers) == count);
        for broker in &brokers {
            let shard_count = broker.shards.len() as u16;
            for (number, shard) in broker.shards.iter().enumerate() {
                let is_here = |frame: &Received| shard_of(frame.partition, shard_count) == number as u16;
                assert!(shard.inbox.iter().all(is_here), "frames of other shards: {:?}", shard.inbox);
                let others = shard.inbox.iter().filter(|frame| frame.from != broker.node && frame.kind == 3);
                assert_eq!(others.count(), shard.inbox.len());
            }
        }
        // Finally there is one stream in each direction for each pair of shards.
        drive(&mut brokers, &clock, "one stream per pair of shards", |brokers| {
            let counts: Vec<usize> = brokers.iter().map(|broker| broker.shards.len()).collect();
            let total: usize = counts.iter().sum();
            brokers.iter().zip(&counts).all(|(broker, own)| {
                broker.shards.iter().all(|shard| shard.hub.link_count() == 2 * (total - own))
            })
        });
        let more = send_all(&mut brokers, "second");
        drive(&mut brokers, &clock, "all frames again", |brokers| received(brokers) == count + more);
        let lost: u64 = brokers.iter().flat_map(|b| &b.shards).map(|s| s.hub.counters().lost).sum();
        assert_eq!(lost, 0, "nothing was lost");
    });
}

#[test]
fn frames_keep_their_order_and_content_at_any_size() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 1, 1), Broker::start(choice, 2, 1)];
        introduce(&mut brokers);
        let sizes =
            [0, 1, 39, 40, 4096, 65_495, 65_496, 65_497, 70_000, 131_032, 200_000, 5_000_000, 17, 300_000];
        let body = |at: usize| (0..sizes[at]).map(|byte| (byte * 31 + at) as u8).collect::<Vec<u8>>();
        let mut at = 0;
        drive(&mut brokers, &clock, "all sizes", |brokers| {
            while at < 2 * sizes.len() {
                let number = at % sizes.len();
                match brokers[0].shards[0].hub.send(2, 1, number as u16, &[&body(number)]) {
                    Ok(()) => at += 1,
                    Err(error) => {
                        assert_eq!(error, SendError::Full);
                        break;
                    }
                }
            }
            brokers[1].shards[0].inbox.len() == 2 * sizes.len()
        });
        for (number, frame) in brokers[1].shards[0].inbox.iter().enumerate() {
            let number = number % sizes.len();
            assert_eq!(usize::from(frame.kind), number);
            assert!(frame.body == body(number), "the frame of {} bytes has changed", sizes[number]);
        }
    });
}

#[test]
fn a_restarted_broker_is_connected_again() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 1, 2), Broker::start(choice, 2, 2)];
        introduce(&mut brokers);
        let count = send_all(&mut brokers, "before");
        drive(&mut brokers, &clock, "frames before", |brokers| received(brokers) == count);
        let address = brokers[1].peer_listener.address();
        brokers.pop();
        drive(&mut brokers, &clock, "the loss is seen", |brokers| {
            brokers[0].shards.iter().all(|shard| shard.hub.counters().lost > 0 && !shard.hub.is_connected(2))
        });
        // Restart with another number of shards.
        brokers.push(Broker::start_at(choice, 2, 4, address, |settings| settings));
        introduce(&mut brokers);
        let mut next = 0;
        drive(&mut brokers, &clock, "each partition is reached at its shard", |brokers| {
            next += 1;
            for shard in &mut brokers[0].shards {
                for partition in 1..=PARTITION_COUNT {
                    let _ = shard.hub.send(2, partition, 4, &[&[next as u8]]);
                }
            }
            brokers[1].shards.iter().enumerate().all(|(number, shard)| {
                let is_here = |frame: &Received| shard_of(frame.partition, 4) == number as u16;
                let reached = (1..=PARTITION_COUNT)
                    .filter(|partition| shard_of(*partition, 4) == number as u16)
                    .all(|partition| shard.inbox.iter().any(|frame| frame.partition == partition));
                reached && shard.inbox.iter().rev().take(20).all(is_here)
            })
        });
    });
}

#[test]
fn a_stalled_reader_affects_only_its_own_bounded_queue() {
    on_each(|choice| {
        let clock = Clock::system();
        let bounded = |settings| tidemill_net::HubSettings { queue_bytes_max: 1 << 20, ..settings };
        let any = "127.0.0.1:0".parse().expect("an address");
        let mut brokers = vec![
            Broker::start_at(choice, 1, 1, any, bounded),
            Broker::start(choice, 2, 1),
            Broker::start(choice, 3, 1),
        ];
        introduce(&mut brokers);
        let count = send_all(&mut brokers, "hello");
        drive(&mut brokers, &clock, "hellos", |brokers| received(brokers) == count);
        let mut still = brokers.remove(1);
        let (mut sent, mut full, body) = (0, 0, vec![7; 60_000]);
        drive(&mut brokers, &clock, "the queue is full for long", |brokers| {
            let hub = &mut brokers[0].shards[0].hub;
            loop {
                match hub.send(2, 1, 1, &[&body]) {
                    Ok(()) => sent += 1,
                    Err(error) => break assert_eq!(error, SendError::Full),
                }
            }
            assert!(hub.waiting_bytes(2) <= (1 << 20) + 65_536, "{} bytes wait", hub.waiting_bytes(2));
            full += 1;
            let _ = hub.send(3, 1, 2, &[b"others go on"]);
            full > 200
        });
        drive(&mut brokers, &clock, "others go on", |brokers| {
            brokers[1].inboxes().filter(|frame| frame.kind == 2).count() == 201
        });
        assert!(brokers[0].shards[0].hub.counters().refused > 200);
        still.shards[0].inbox.clear();
        brokers.insert(1, still);
        drive(&mut brokers, &clock, "all that was taken arrives", |brokers| {
            brokers[1].inboxes().filter(|frame| frame.kind == 1 && frame.body == body).count() == sent
        });
    });
}

#[test]
fn a_protocol_violation_closes_only_its_own_stream() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 1, 1), Broker::start(choice, 2, 1)];
        introduce(&mut brokers);
        let count = send_all(&mut brokers, "hello");
        drive(&mut brokers, &clock, "hellos", |brokers| received(brokers) == count);
        let hello = hello_of_unknown_broker(0);
        let mut stranger = TcpStream::connect(brokers[1].peer_listener.address()).expect("the port is open");
        stranger.write_all(&hello.encode()).expect("it is taken");
        stranger.write_all(&[0x55; 1000]).expect("it is taken");
        drive(&mut brokers, &clock, "the stranger is counted", |brokers| {
            brokers[1].shards[0].hub.counters().corrupted == 1
        });
        let more = send_all(&mut brokers, "still");
        drive(&mut brokers, &clock, "others go on", |brokers| received(brokers) == count + more);
        let lost: u64 = brokers.iter().map(|broker| broker.shards[0].hub.counters().lost).sum();
        assert_eq!(lost, 0, "no other connection was lost");
    });
}

#[test]
fn the_listener_rejects_invalid_hellos() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 2, 1)];
        let good = hello_of_unknown_broker(0);
        let mut wrong_version = good.encode();
        wrong_version[4] = 99;
        let bad = [
            vec![0; 200],
            b"GET / HTTP/1.1\r\nhost: x\r\n\r\nxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx".to_vec(),
            wrong_version.to_vec(),
            Hello { cluster_id: 1, ..good }.encode().to_vec(),
            Hello { receiver: 3, ..good }.encode().to_vec(),
            Hello { node: 2, ..good }.encode().to_vec(),
            good.encode()[..50].to_vec(),
        ];
        let streams: Vec<_> = bad
            .iter()
            .map(|bytes| {
                let mut stream =
                    TcpStream::connect(brokers[0].peer_listener.address()).expect("the port is open");
                stream.write_all(bytes).expect("it is taken");
                // The listener may already have rejected and reset the connection.
                if let Err(error) = stream.shutdown(std::net::Shutdown::Write) {
                    assert_eq!(error.kind(), std::io::ErrorKind::NotConnected);
                }
                stream
            })
            .collect();
        let expected = bad.len() as u64;
        drive(&mut brokers, &clock, "all are counted", |brokers| {
            brokers[0].peer_listener.counters().bad_hello.load(Ordering::Relaxed) == expected
        });
        assert_eq!(brokers[0].shards[0].hub.link_count(), 0);
        drop(streams);
    });
}

#[test]
fn a_newer_connection_of_the_same_sender_replaces_the_older() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 2, 1)];
        let hello = hello_of_unknown_broker(5);
        let mut streams = Vec::new();
        for number in 1..=3 {
            let mut stream =
                TcpStream::connect(brokers[0].peer_listener.address()).expect("the port is open");
            stream.write_all(&hello.encode()).expect("it is taken");
            streams.push(stream);
            drive(&mut brokers, &clock, "one is left", |brokers| {
                let hub = &brokers[0].shards[0].hub;
                hub.counters().adopted == number && hub.link_count() == 1
            });
        }
        assert_eq!(brokers[0].shards[0].hub.counters().replaced, 2);
    });
}

#[test]
fn a_contact_point_reveals_its_broker() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 1, 1), Broker::start(choice, 2, 1)];
        let address = brokers[1].peer_listener.address();
        let hub = &mut brokers[0].shards[0].hub;
        assert_eq!(hub.send(2, 0, 6, &[b"?"]), Err(SendError::Unknown));
        assert!(hub.set_peer(CONTACT_NODE_FIRST, &[address]));
        hub.send(CONTACT_NODE_FIRST, 0, 6, &[b"who is there"]).expect("room");
        drive(&mut brokers, &clock, "the contact point has a name", |brokers| {
            brokers[0].shards[0].hub.contact(CONTACT_NODE_FIRST) == Some(2) && received(brokers) == 1
        });
        let hub = &mut brokers[0].shards[0].hub;
        hub.close_all();
        drive(&mut brokers, &clock, "its connection ends", |brokers| {
            brokers[0].shards[0].hub.link_count() == 0 && brokers[1].shards[0].hub.link_count() == 0
        });
    });
}

#[test]
fn an_unexpected_broker_is_rejected() {
    on_each(|choice| {
        let clock = Clock::system();
        let mut brokers = vec![Broker::start(choice, 1, 1), Broker::start(choice, 2, 1)];
        let address = brokers[1].peer_listener.address();
        brokers[0].knows(&[(3, address)]);
        brokers[0].shards[0].hub.send(3, 1, 1, &[b"for 3 only"]).expect("room");
        drive(&mut brokers, &clock, "several attempts", |brokers| {
            let counters = brokers[0].shards[0].hub.counters();
            counters.connect_failures >= 3
        });
        assert_eq!(received(&brokers), 0);
        assert_eq!(brokers[0].shards[0].hub.counters().connected, 0);
    });
}
