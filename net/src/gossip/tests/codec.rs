//! Messages can be encoded and decoded, and arbitrary bytes are safe.

use tidemill_core::random::Random;

use super::super::codec::{DecodeError, decode, encode};
use super::super::*;
use super::network::member;

fn messages() -> Vec<Message> {
    let role = |partition| PartitionRole { partition, role: RoleKind::Follower, healthy: true, term: 7 };
    let status =
        Status { version: 3, healthy: false, disk: DiskHealth::Slow, roles: (1..9).map(role).collect() };
    let updates = vec![Update::Member(member(4, 9)), Update::Status { node: 4, epoch: 9, status }];
    let bodies = [
        Body::Ping { sequence: 1, asked_by: 2 },
        Body::Ack { sequence: 3, asked_by: 4, about: 5 },
        Body::PingRequest { target: 6, sequence: 7 },
        Body::Sync { answer: true },
        Body::Sync { answer: false },
    ];
    bodies.map(|body| Message { cluster_id: 11, from: 12, body, updates: updates.clone() }).into()
}

#[test]
fn messages_survive_encoding() {
    for message in messages() {
        let mut bytes = Vec::new();
        encode(&message, &mut bytes);
        assert_eq!(decode(&bytes), Ok(message));
    }
}

#[test]
fn every_damaged_byte_is_noticed_and_nothing_panics() {
    for message in messages() {
        let mut bytes = Vec::new();
        encode(&message, &mut bytes);
        for at in 0..bytes.len() {
            for bit in 0..8 {
                bytes[at] ^= 1 << bit;
                assert!(decode(&bytes).is_err(), "byte {at} bit {bit}");
                bytes[at] ^= 1 << bit;
            }
            assert!(decode(&bytes[..at]).is_err(), "cut at {at}");
        }
    }
}

/// Corrupted fields below a valid checksum are detected.
#[test]
fn fields_are_validated() {
    let mut random = Random::new(5);
    let mut refused = 0;
    for round in 0..20_000 {
        let message = &messages()[round % 5];
        let mut bytes = Vec::new();
        encode(message, &mut bytes);
        bytes.truncate(bytes.len() - 8);
        for _ in 0..=random.below(4) {
            let at = random.below(bytes.len() as u64) as usize;
            bytes[at] = random.below(256) as u8;
        }
        if random.below(4) == 0 {
            bytes.truncate(random.below(bytes.len() as u64 + 1) as usize);
        }
        let checksum = twox_hash::XxHash3_64::oneshot(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        match decode(&bytes) {
            Err(_) => refused += 1,
            Ok(read) => {
                let mut again = Vec::new();
                encode(&read, &mut again);
                assert_eq!(decode(&again), Ok(read));
            }
        }
    }
    assert!(refused > 2_000, "{refused}");
}

#[test]
fn foreign_bytes_are_named() {
    assert_eq!(decode(b"GET / HTTP/1.1"), Err(DecodeError::CutOff));
    assert_eq!(decode(&[0; 100]), Err(DecodeError::Checksum));
}
