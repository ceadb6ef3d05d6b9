//! Sending and receiving allocate nothing once the buffers have grown.

use crate::common::{CLUSTER, PATIENCE_NS, on_each, settings, shard_of};
use tidemill_core::alloc_counter::allocations_of;
use tidemill_core::io::{Completion, Io, open_io};
use tidemill_core::time::Clock;
use tidemill_net::{Handoff, ListenerSettings, ListenerThread, PeerHub};

/// One turn of two hubs. Returns the number of received frames.
fn turn(io: &mut dyn Io, hubs: &mut [PeerHub; 2], completions: &mut Vec<Completion>, now_ns: u64) -> usize {
    let mut count = 0;
    hubs.iter_mut().for_each(|hub| hub.submit(io, now_ns));
    io.poll(completions).expect("the backend works");
    for completion in completions.drain(..) {
        let hub = hubs.iter_mut().find(|hub| hub.owns(completion.token)).expect("one of ours");
        hub.on_completion(io, completion, &mut |frame| count += usize::from(!frame.body.is_empty()));
    }
    hubs.iter_mut().for_each(|hub| hub.submit(io, now_ns));
    count
}

#[test]
fn frames_between_hubs_allocate_nothing() {
    on_each(|choice| {
        let clock = Clock::system();
        let (mut io, _) = open_io(choice, 64).expect("a backend");
        let waker = io.waker();
        let (handoff, adoptions) = Handoff::new(move || waker.wake());
        let any = "127.0.0.1:0".parse().expect("an address");
        let owner = Box::new(|partition| shard_of(partition, 1));
        let peer_listener =
            ListenerSettings { hello_ns_max: PATIENCE_NS, ..ListenerSettings::new(2, CLUSTER, 9) };
        let peer_listener =
            ListenerThread::start(any, peer_listener, None, owner, vec![handoff], None).expect("a free port");
        let mut one = settings(1, 0, 1);
        one.tenant = 1;
        let mut two = settings(2, 0, 1);
        two.tenant = 2;
        let mut hubs = [PeerHub::new(one), PeerHub::new(two)];
        assert!(hubs[0].set_peer(2, &[peer_listener.address()]));
        let mut completions = Vec::with_capacity(64);
        let mut exchange = |frame_count: usize| {
            let (mut sent, mut received) = (0, 0);
            let body = [7; 3000];
            while received < frame_count {
                while sent < frame_count && sent < received + 200 {
                    hubs[0].send(2, 1 + sent as u32 % 4, 1, &[&body[..sent % 3000], &[1]]).expect("room");
                    sent += 1;
                }
                hubs[1].adopt_all(&adoptions);
                received += turn(&mut *io, &mut hubs, &mut completions, clock.monotonic_ns());
            }
        };
        exchange(5000);
        let (count, ()) = allocations_of(|| exchange(5000));
        assert_eq!(count, 0, "{choice:?} allocated {count} times for 5000 frames");
    });
}
