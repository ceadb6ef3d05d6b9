//! The way between two threads of a broker: how many frames a ring carries, and how long it takes to wake the thread
//! that reads it. The limits are a copy of the same bytes by one thread, and the kernel's own way to wake a thread.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;

use tidemill_core::histogram::{Histogram, HistogramSnapshot};
use tidemill_core::limits::RING_BYTES;
use tidemill_core::platform::process_cpu_ns;
use tidemill_core::ring::{Consumer, Producer, ring};
use tidemill_core::wake::{Sleeper, waker};

use tidemill_bench::report::{Figure, Group, Latency, Report, Row};

/// Sizes of the frames' payloads.
const FRAME_BYTES: [usize; 3] = [8, 64, 256];
/// Frames that are published together, as a gateway thread does with the requests of one read.
const BATCH: usize = 16;
/// Looks at a ring before the core is offered to others.
const SPIN_COUNT: u32 = 1_000;
/// The kind of all frames.
const KIND: u32 = 1;

/// Time and processor time of `work`, each for one of `count` operations, in microseconds.
fn timed_us(count: usize, work: impl FnOnce()) -> (f64, f64) {
    let (begin, begin_cpu_ns) = (Instant::now(), process_cpu_ns());
    work();
    let cpu_us = (process_cpu_ns() - begin_cpu_ns) as f64 / 1e3;
    (begin.elapsed().as_secs_f64() * 1e6 / count as f64, cpu_us / count as f64)
}

fn row(name: &str, (us, cpu_us): (f64, f64), bytes: usize) -> Row {
    Row { cpu_us: Some(cpu_us), bytes: Some(bytes as f64), ..Row::new(name, 1e6 / us) }
}

/// Waits for the other thread. On idle cores it has done its part in a moment. On busy ones it may not run at all, and gets
/// this thread's core.
#[derive(Default)]
struct Patience(u32);

impl Patience {
    fn wait(&mut self) {
        self.0 += 1;
        if self.0.is_multiple_of(SPIN_COUNT) { thread::yield_now() } else { spin_loop() }
    }
}

/// Sends frames to another thread.
fn send_frames(count: usize, payload: &[u8], batch: usize) {
    let (_sleeper, waker) = waker().expect("the system gives an eventfd");
    let (producer, mut consumer) = ring(RING_BYTES, payload.len(), waker, None);
    let producer = thread::scope(|scope| {
        let writer = scope.spawn(move || write_frames(producer, count, payload, batch));
        let (mut read_count, mut sum, mut patience) = (0, 0, Patience::default());
        while read_count < count {
            match consumer.read() {
                Some(frame) => {
                    assert_eq!(frame.len(), payload.len(), "frames arrive whole");
                    sum += u64::from(frame[0]);
                    read_count += 1;
                }
                None => patience.wait(),
            }
        }
        assert_eq!(sum, count as u64 * u64::from(payload[0]), "a frame was damaged");
        writer.join().expect("the writer does not fail")
    });
    drop(producer);
}

fn write_frames(mut producer: Producer, count: usize, payload: &[u8], batch: usize) -> Producer {
    let (mut number, mut patience) = (0, Patience::default());
    while number < count {
        let Ok(mut claim) = producer.claim(KIND, payload.len()) else {
            patience.wait();
            continue;
        };
        claim.copy_from_slice(payload);
        number += 1;
        if number % batch == 0 { claim.commit() } else { claim.publish() }
    }
    producer.wake();
    producer
}

/// Copies as many payloads into as much memory as a ring has.
fn copy_payloads(count: usize, payload: &[u8]) {
    let mut memory = vec![0; RING_BYTES];
    let room = memory.len() / payload.len();
    for number in 0..count {
        memory[number % room * payload.len()..][..payload.len()].copy_from_slice(black_box(payload));
    }
    assert_eq!(black_box(&memory)[0], payload[0], "something was copied");
}

fn one_way(frame_count: usize, bytes: usize) -> Group {
    let payload = vec![7; bytes];
    let each = timed_us(frame_count, || send_frames(frame_count, &payload, 1));
    let batched = timed_us(frame_count, || send_frames(frame_count, &payload, BATCH));
    let copied = timed_us(frame_count, || copy_payloads(frame_count, &payload));
    let rows = vec![
        row("frames, each announced", each, bytes),
        row(&format!("frames, announced {BATCH} at a time"), batched, bytes),
        Row { is_limit: true, ..row("raw: copied by one thread", copied, bytes) },
    ];
    Group::new(format!("frames of {bytes} B"), None, Figure::Rate, rows)
}

/// Repeats a round trip between two threads that sleep when they wait. Half of it is a wake-up.
fn half_of(count: usize, mut round_trip: impl FnMut()) -> (HistogramSnapshot, (f64, f64)) {
    let halves = Histogram::new();
    let each = timed_us(count * 2, || {
        for _ in 0..count {
            let begin = Instant::now();
            round_trip();
            halves.record(begin.elapsed().as_nanos() as u64 / 2);
        }
    });
    (halves.snapshot(), each)
}

fn sleep_until_frame(consumer: &mut Consumer, sleeper: &mut Sleeper) {
    while consumer.read().is_none() {
        if sleeper.prepare_sleep() {
            if consumer.is_empty() { sleeper.wait(None) } else { sleeper.awoke() }
        }
    }
    consumer.release();
}

fn wake_by_rings(count: usize) -> (HistogramSnapshot, (f64, f64)) {
    let new = || waker().expect("the system gives an eventfd");
    let ((mut mine, wake_me), (mut other, wake_other)) = (new(), new());
    let (mut to_other, mut from_me) = ring(RING_BYTES, 64, wake_other, None);
    let (mut to_me, mut from_other) = ring(RING_BYTES, 64, wake_me, None);
    thread::scope(|scope| {
        scope.spawn(move || {
            for _ in 0..count {
                sleep_until_frame(&mut from_me, &mut other);
                to_me.send(KIND, &[1; 32]).expect("the ring is empty");
            }
        });
        half_of(count, || {
            to_other.send(KIND, &[1; 32]).expect("the ring is empty");
            sleep_until_frame(&mut from_other, &mut mine);
        })
    })
}

/// Sleeps until the other thread has set the flag.
fn park_until(flag: &AtomicBool) {
    while !flag.swap(false, Ordering::AcqRel) {
        thread::park();
    }
}

/// Wakes threads as the standard library does, by a futex.
fn wake_by_futex(count: usize) -> (HistogramSnapshot, (f64, f64)) {
    let (to_other, to_me) = (AtomicBool::new(false), AtomicBool::new(false));
    let me = thread::current();
    thread::scope(|scope| {
        let other = scope.spawn(|| {
            for _ in 0..count {
                park_until(&to_other);
                to_me.store(true, Ordering::Release);
                me.unpark();
            }
        });
        half_of(count, || {
            to_other.store(true, Ordering::Release);
            other.thread().unpark();
            park_until(&to_me);
        })
    })
}

fn wake_ups(count: usize) -> Group {
    let row = |name: &str, (latency, each): (HistogramSnapshot, (f64, f64)), bytes| Row {
        latency: Latency::of(&latency),
        ..row(name, each, bytes)
    };
    let rows = vec![
        row("a frame for a thread that sleeps", wake_by_rings(count), 32),
        Row { is_limit: true, ..row("raw: a futex", wake_by_futex(count), 0) },
    ];
    Group::new("wake-ups", None, Figure::P50, rows)
}

/// Measures frames of several sizes, then wake-ups, with this many of them in each measurement.
pub fn run(frame_count: usize, wake_count: usize) -> Report {
    assert!(frame_count > 0 && wake_count > 0, "something to measure");
    let mut groups: Vec<Group> = FRAME_BYTES.iter().map(|bytes| one_way(frame_count, *bytes)).collect();
    groups.push(wake_ups(wake_count));
    Report {
        subject: "ring",
        about: "Frames passed between two threads, and the time to wake a sleeping thread.".to_owned(),
        groups,
        ..Report::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arrive_and_threads_are_woken() {
        let report = run(20_000, 50);
        assert_eq!(report.groups.len(), FRAME_BYTES.len() + 1);
        assert!(report.groups.iter().flat_map(|group| &group.rows).all(|row| row.per_second > 0.0));
        let wakes = report.groups.last().unwrap();
        assert!(wakes.rows.iter().all(|row| row.latency.is_some()), "{wakes:?}");
        assert!(matches!(wakes.rows[0].ratio, Some((Figure::P50, _))));
    }
}
