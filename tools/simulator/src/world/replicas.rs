//! Descriptions of the replicas of each machine, for reports and for the trace.

use super::World;
use tidemill_partition::Partition;

/// Describes one replica. `known` entries of its partition are committed.
fn describe(partition: &Partition, known: u64) -> String {
    let (leadership, journal) = (partition.leadership(), partition.journal());
    let suspect_tail = partition
        .suspect_tail()
        .map(|suspect_tail| (suspect_tail.last_term.get(), suspect_tail.last_index.get()));
    format!(
        "{:?} in term {}, serves {}, last {} of term {}, durable {}, committed {} of {known}, applied {}, idle {}, \
         member {}, damages {}, doubt {suspect_tail:?}, {:?}",
        leadership.role,
        leadership.term,
        partition.is_serving(),
        journal.last_index(),
        journal.last_term(),
        journal.durable_index(),
        partition.committed_index(),
        partition.applied_index(),
        partition.is_idle(),
        partition.is_member(),
        partition.corrupt_range_count(),
        partition.configuration(),
    )
}

impl World {
    /// Describes all replicas.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        for (number, host) in self.hosts.iter().enumerate() {
            if host.process.is_none() && !host.is_off {
                text.push_str(&format!("\n  machine {number}: down"));
            }
            for partition in host.replicas() {
                let id = partition.id();
                let what = describe(partition, self.oracle.known(id));
                text.push_str(&format!("\n  machine {number} partition {id}: {what}"));
            }
        }
        text
    }

    /// Adds new committed records and a machine's changed replicas to a printed trace.
    pub(super) fn trace_replicas(&mut self, host: usize) {
        if !self.trace.is_printed() {
            return;
        }
        for record in self.oracle.ledger.printed.get_or_insert_default().drain(..) {
            self.trace.remark(self.now_ns, record.trim_end());
        }
        for partition in self.hosts[host].replicas() {
            let id = partition.id();
            let what = describe(partition, self.oracle.known(id));
            let before = self.traced_replicas.insert((host, id), what.clone());
            if before.is_none_or(|before| before != what) {
                self.trace.remark(self.now_ns, &format!("replica {host} {id} {what}"));
            }
        }
    }
}
