//! Moves frames from the rings to the pending requests, and sleeps on the thread's eventfd when there are none.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use tidemill_core::ids::PartitionId;
use tidemill_core::ring::{Consumer, Producer};
use tidemill_core::time::Clock;
use tidemill_core::wake::Sleeper;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::Notify;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::GatewayMetrics;
use crate::requests::{PendingRequests, RequestsConfig, thread_local};

/// Frames read from one ring before yielding to other rings and to woken tasks.
const TURN_FRAME_COUNT_MAX: usize = 256;

/// The rings between a gateway thread and a shard.
pub struct ShardLink {
    /// To the shard.
    pub producer: Producer,
    /// From the shard.
    pub consumer: Consumer,
    /// The shard's partitions of the default topic.
    pub partitions: Vec<PartitionId>,
}

/// Sets up dispatch on the calling thread. The returned future must be polled for as long as the thread serves requests.
/// `sleeper` is the one that the shards wake.
pub fn start(
    config: RequestsConfig,
    links: Vec<ShardLink>,
    sleeper: Sleeper,
    metrics: GatewayMetrics,
    clock: Clock,
) -> impl Future<Output = std::io::Result<()>> {
    let (links, rings) =
        links.into_iter().map(|link| ((link.producer, link.partitions), link.consumer)).unzip();
    let rearm = Arc::new(Notify::new());
    let mut requests = PendingRequests::new(config, links, rearm.clone(), metrics);
    requests.set_start_time(clock.wall().ms() as u64);
    thread_local::install(requests, clock);
    pump(sleeper, rings, rearm)
}

async fn pump(sleeper: Sleeper, mut rings: Vec<Consumer>, rearm: Arc<Notify>) -> std::io::Result<()> {
    #[allow(deprecated, reason = "its successor is unsafe; a sleeper keeps its one descriptor for life")]
    let mut sleeper = AsyncFd::with_interest(sleeper, Interest::READABLE)?;
    let mut gone = vec![false; rings.len()];
    let mut alarm = pin!(sleep_until(far()));
    let mut alarm_ms = u64::MAX;
    loop {
        let more = take_frames(&mut rings, &mut gone);
        thread_local::with(|requests| requests.flush());
        let earliest_ms = thread_local::with_time(|requests, now_ms| {
            requests.expire(now_ms);
            requests.earliest_ms()
        });
        if more {
            tokio::task::yield_now().await;
            continue;
        }
        if alarm_ms != earliest_ms || alarm.is_elapsed() {
            alarm_ms = earliest_ms;
            alarm.as_mut().reset(thread_local::instant_of(earliest_ms).map_or_else(far, Instant::from_std));
        }
        if sleeper.get_mut().prepare_sleep() {
            if rings.iter_mut().all(Consumer::is_empty) {
                sleep(&sleeper, alarm.as_mut(), &rearm).await;
            }
            sleeper.get_mut().awoke();
        }
    }
}

/// A day from now; used when there is no deadline.
fn far() -> Instant {
    Instant::now() + std::time::Duration::from_secs(86_400)
}

/// Sleeps until a shard wakes the thread, or a deadline expires or moves earlier.
async fn sleep(sleeper: &AsyncFd<Sleeper>, mut alarm: Pin<&mut Sleep>, rearm: &Notify) {
    let mut earlier = pin!(rearm.notified());
    std::future::poll_fn(|context| {
        if let Poll::Ready(ready) = sleeper.poll_read_ready(context) {
            match ready {
                Ok(mut guard) => guard.clear_ready(),
                Err(error) => panic!("failed to poll the eventfd of a gateway thread: {error}"),
            }
            return Poll::Ready(());
        }
        if earlier.as_mut().poll(context).is_ready() || alarm.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        Poll::Pending
    })
    .await;
}

/// True when a ring may hold more.
fn take_frames(rings: &mut [Consumer], gone: &mut [bool]) -> bool {
    let mut more = false;
    for (shard, ring) in rings.iter_mut().enumerate() {
        // Check before reading: a closed ring may still hold frames.
        let closed = !gone[shard] && ring.is_closed();
        if !closed && ring.is_empty() {
            ring.release();
            continue;
        }
        let taken = thread_local::with_time(|requests, now_ms| {
            let mut taken = 0;
            while taken < TURN_FRAME_COUNT_MAX
                && let Some(frame) = ring.read()
            {
                requests.receive(shard, frame.kind(), &frame, now_ms);
                taken += 1;
            }
            taken
        });
        more |= taken == TURN_FRAME_COUNT_MAX;
        if closed && taken < TURN_FRAME_COUNT_MAX {
            gone[shard] = true;
            thread_local::with(|requests| requests.shard_gone(shard));
        }
    }
    more
}
