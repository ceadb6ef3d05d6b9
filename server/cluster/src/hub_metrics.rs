//! Metrics of a shard's peer connections. The hub has plain counters, whose changes are added to the shared ones
//! regularly.

use tidemill_core::metrics::{Counter, Gauge, Registry};
use tidemill_net::{HubCounters, PeerHub};

/// Interval for updating the metrics.
const UPDATE_INTERVAL_NS: u64 = 200_000_000;

/// Reads one counter of the hub.
type Figure = fn(&HubCounters) -> u64;

const FIGURES: [(&str, &str, Figure); 16] = [
    ("frames_sent", "Frames queued for other brokers.", |it| it.frames_sent),
    ("sent_bytes", "Bytes queued for other brokers, including frame headers.", |it| it.bytes_sent),
    (
        "sends",
        "Send operations submitted to the kernel. Each carries all frames queued at that time.",
        |it| it.sends,
    ),
    ("frames_received", "Frames received from other brokers.", |it| it.frames_received),
    ("received_bytes", "Bytes received from other brokers.", |it| it.bytes_received),
    ("frames_refused", "Frames refused because the send queue for their broker was full.", |it| it.refused),
    ("dropped_bytes", "Queued bytes dropped because their connection was lost.", |it| it.dropped_bytes),
    ("connects", "Outbound connections established to other brokers.", |it| it.connected),
    ("connect_failures", "Failed attempts to connect to other brokers.", |it| it.connect_failures),
    ("adopted", "Inbound connections accepted from other brokers.", |it| it.adopted),
    ("lost", "Established connections that were closed or lost, both inbound and outbound.", |it| {
        it.lost + it.ended
    }),
    ("corrupted", "Connections closed because of a protocol violation.", |it| it.corrupted),
    ("silent", "Connections closed because of a read or write timeout.", |it| it.silent),
    ("untrusted", "Connections closed because a certificate was rejected.", |it| it.untrusted),
    ("fenced", "Handshakes refused because of a duplicate node ID or an outdated disk.", |it| it.fenced),
    ("frames_relayed", "Frames passed on between two brokers that cannot reach each other.", |it| it.relayed),
];

/// The shared counters of one shard's hub.
pub struct HubMetrics {
    counters: [Counter; FIGURES.len()],
    connections: Gauge,
    told: HubCounters,
    next_ns: u64,
}

impl HubMetrics {
    /// Registers the metrics, labelled with the shard.
    pub fn register(registry: &Registry, shard: usize) -> Self {
        let shard = shard.to_string();
        let labels = [("shard", shard.as_str())];
        let counter = |(name, help, _): (&str, &str, Figure)| {
            registry.counter(&format!("tidemill_peer_{name}_total"), help, &labels)
        };
        let help = "Inbound and outbound connections with other brokers, in any state.";
        Self {
            counters: FIGURES.map(counter),
            connections: registry.gauge("tidemill_peer_connections", help, &labels),
            told: HubCounters::default(),
            next_ns: 0,
        }
    }

    /// Adds the changes since the last update, if the interval has passed.
    pub fn look(&mut self, hub: &PeerHub, now_ns: u64) {
        if now_ns < self.next_ns {
            return;
        }
        self.next_ns = now_ns + UPDATE_INTERVAL_NS;
        let counters = hub.counters();
        for (counter, (_, _, figure)) in self.counters.iter().zip(FIGURES) {
            counter.add(figure(&counters) - figure(&self.told));
        }
        self.connections.set(hub.link_count() as i64);
        self.told = counters;
    }
}

#[cfg(test)]
mod tests {
    use tidemill_net::HubSettings;

    use super::*;

    #[test]
    fn what_the_hub_counts_is_shown_once() {
        let registry = Registry::new();
        let mut metrics = HubMetrics::register(&registry, 3);
        let mut hub = PeerHub::new(HubSettings::new(1, 0, 1, 7, 200, 1));
        assert!(hub.set_peer(2, &[([127, 0, 0, 1], 9).into()]));
        let shown = |name: &str| {
            let mut text = String::new();
            registry.render(&mut text);
            let start = format!("tidemill_peer_{name}{{shard=\"3\"}} ");
            let line = text.lines().find_map(|line| line.strip_prefix(start.as_str()));
            line.unwrap_or_else(|| panic!("no {name} in {text}")).to_owned()
        };
        hub.send(2, 1, 3, &[b"four"]).unwrap();
        metrics.look(&hub, 1);
        assert_eq!((shown("frames_sent_total"), shown("connections")), ("1".into(), "1".into()));
        hub.send(2, 1, 3, &[b"five5"]).unwrap();
        metrics.look(&hub, 2);
        assert_eq!(shown("frames_sent_total"), "1", "not so often");
        metrics.look(&hub, 1 + UPDATE_INTERVAL_NS);
        metrics.look(&hub, 1 + 2 * UPDATE_INTERVAL_NS);
        assert_eq!((shown("frames_sent_total"), shown("sent_bytes_total")), ("2".into(), "89".into()));
    }
}
