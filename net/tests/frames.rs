//! Reading frames from arbitrary bytes: valid frames are returned, corrupted ones detected, and memory is bounded.

use tidemill_core::random::Random;
use tidemill_net::frame::HEADER_BYTES;
use tidemill_net::limits::BODY_BYTES_MAX;
use tidemill_net::{FrameError, FrameHeader, FrameReader, Hello};

fn frame(kind: u16, body: &[u8]) -> Vec<u8> {
    let length = body.len() as u32;
    let header = FrameHeader { kind, partition: 3, sender: 1, receiver: 2, length };
    [&header.encode(body)[..], body].concat()
}

fn random_body(random: &mut Random) -> Vec<u8> {
    let bytes = [0, 1, 100, 4000, 10_000, 200_000][random.below(6) as usize];
    (0..bytes).map(|_| random.next_u64() as u8).collect()
}

/// Feeds a stream in random parts. Returns the bodies up to the first error.
fn read_all(
    reader: &mut FrameReader,
    mut stream: &[u8],
    random: &mut Random,
) -> (Vec<Vec<u8>>, Option<FrameError>) {
    let mut bodies = Vec::new();
    while !stream.is_empty() {
        let part = 1 + random.below(stream.len().min(70_000) as u64) as usize;
        let taken = reader.feed(&stream[..part]);
        assert!(taken > 0, "a reader without room");
        stream = &stream[taken..];
        loop {
            match reader.next_frame() {
                Ok(Some(frame)) => bodies.push(frame.body.to_vec()),
                Ok(None) => break,
                Err(error) => return (bodies, Some(error)),
            }
        }
    }
    (bodies, None)
}

#[test]
fn frames_are_read_from_parts_of_any_length() {
    for seed in 0..50 {
        let mut random = Random::new(seed);
        let bodies: Vec<_> = (0..1 + random.below(20)).map(|_| random_body(&mut random)).collect();
        let stream: Vec<u8> = bodies.iter().flat_map(|body| frame(7, body)).collect();
        let mut reader = FrameReader::new(8192);
        let (read, error) = read_all(&mut reader, &stream, &mut random);
        assert_eq!(error, None, "seed {seed}");
        assert!(read == bodies, "seed {seed}");
        assert_eq!(reader.waiting_bytes(), 0);
    }
}

#[test]
fn a_flipped_bit_is_detected_and_ends_the_stream() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let bodies: Vec<_> = (0..5).map(|_| random_body(&mut random)).collect();
        let mut stream: Vec<u8> = bodies.iter().flat_map(|body| frame(7, body)).collect();
        let at = random.below(stream.len() as u64) as usize;
        stream[at] ^= 1 << random.below(8);
        let mut end = 0;
        let sound = bodies.iter().take_while(|body| {
            end += HEADER_BYTES + body.len();
            end <= at
        });
        let expected: Vec<_> = sound.cloned().collect();
        // With a corrupted length the reader waits for more bytes, so provide the maximum.
        stream.extend(vec![0; BODY_BYTES_MAX + HEADER_BYTES]);
        let mut reader = FrameReader::new(8192);
        let (read, error) = read_all(&mut reader, &stream, &mut random);
        assert!(read == expected, "seed {seed}: {} frames instead of {}", read.len(), expected.len());
        assert!(error.is_some(), "seed {seed}: the change at {at} was not seen");
    }
}

#[test]
fn random_bytes_are_refused_within_bounded_memory() {
    for seed in 0..2000 {
        let mut random = Random::new(seed);
        let mut bytes: Vec<u8> = (0..random.below(300)).map(|_| random.next_u64() as u8).collect();
        // The stream is valid up to a random offset. Otherwise its first bytes would always end it.
        let sound = frame(random.next_u64() as u16, &bytes);
        let keep = (random.below(HEADER_BYTES as u64 + 1) as usize).min(bytes.len());
        bytes[..keep].copy_from_slice(&sound[..keep]);
        let mut reader = FrameReader::new(4096);
        let (_, error) = read_all(&mut reader, &bytes, &mut random);
        let is_short = bytes.len() < HEADER_BYTES || keep >= 28;
        assert!(error.is_some() || is_short, "seed {seed}: no error for {} bytes", bytes.len());
        assert!(reader.capacity_bytes() <= BODY_BYTES_MAX + HEADER_BYTES + 4096 + 4096);
        let _ = Hello::decode(&bytes, 2, 1);
    }
}

#[test]
fn large_frames_do_not_keep_their_memory() {
    let mut random = Random::new(1);
    let mut reader = FrameReader::new(4096);
    read_all(&mut reader, &frame(1, &vec![1; 3_000_000]), &mut random);
    assert!(reader.capacity_bytes() > 3_000_000);
    for _ in 0..200 {
        read_all(&mut reader, &frame(1, &[2; 100]), &mut random);
    }
    assert_eq!(reader.capacity_bytes(), 4096, "the ordinary buffer only");
}

/// With a corrupted length the reader would wait for the rest of the body forever.
#[test]
fn a_corrupted_length_is_detected_by_the_header_checksum() {
    for bit in 0..32 {
        let mut bytes = frame(1, &[]);
        bytes[24 + bit / 8] ^= 1 << (bit % 8);
        let mut reader = FrameReader::new(4096);
        reader.feed(&bytes);
        assert_eq!(reader.next_frame(), Err(FrameError::Checksum), "bit {bit}");
    }
}

#[test]
fn header_errors_name_the_cause() {
    let check = |at: usize, byte: u8, expected: FrameError| {
        let mut bytes = frame(1, b"body");
        bytes[at] = byte;
        let mut reader = FrameReader::new(4096);
        reader.feed(&bytes);
        assert_eq!(reader.next_frame(), Err(expected));
    };
    check(0, 0, FrameError::Magic(u32::from_le_bytes([0, b'M', b'P', b'F'])));
    check(4, 2, FrameError::Version(2));
    check(8, 1, FrameError::Checksum);
    check(28, 0x5C, FrameError::Checksum);
    check(27, 0xFF, FrameError::Checksum);
    check(12, 9, FrameError::Checksum);
    check(40, b'B', FrameError::Checksum);
}
