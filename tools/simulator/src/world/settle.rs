//! The end of a run: the faults stop, all instances end, and the final state is checked.

use tidemill_checks::linear::{self, JobsEnd};
use tidemill_core::ids::{Key, PartitionId};
use tidemill_record::query::GetInstance;

use super::*;
use crate::host::Process;

impl World {
    /// Ends the faults and runs until all instances have ended.
    ///
    /// # Errors
    /// This takes too long.
    pub fn calm_down(&mut self) -> Result<(), String> {
        self.heal();
        // If clients could not complete their number of commands during the faults, they do so now.
        let end_ns = self.now_ns + CALM_NS_MAX / 10;
        while self.history.counts.acknowledged < self.swarm.pace && self.now_ns < end_ns {
            self.run_until(self.now_ns + SECOND_NS)?;
        }
        self.common.draining = true;
        self.settle()
    }

    fn settle(&mut self) -> Result<(), String> {
        let end_ns = self.now_ns + CALM_NS_MAX;
        let mut looked_ns = 0;
        while self.now_ns < end_ns {
            self.step(end_ns)?;
            if self.now_ns - looked_ns > 50 * MS_NS {
                looked_ns = self.now_ns;
                if self.is_settled() {
                    self.counts.calm_ns += self.now_ns - (end_ns - CALM_NS_MAX);
                    return Ok(());
                }
            }
        }
        Err(self.unsettled())
    }

    fn is_settled(&mut self) -> bool {
        let idle = |client: &Client| client.call.is_none() && client.jobs_held.is_empty();
        self.common.is_deployed
            && self.oracle.ledger.active.is_empty()
            && self.oracle.ledger.correlations.undelivered().next().is_none()
            && self.clients.iter().all(idle)
            && self.hosts.iter_mut().all(|host| host.process.as_mut().map_or(host.is_off, Process::is_idle))
            && self.is_replicated()
    }

    /// Whether every replica is complete and each partition is served.
    fn is_replicated(&self) -> bool {
        let processes = || self.hosts.iter().filter_map(|host| host.process.as_ref());
        let mut served: Vec<PartitionId> = processes().flat_map(Process::served).collect();
        served.sort_unstable();
        served == self.oracle.catalog.partitions() && self.is_whole()
    }

    fn unsettled(&self) -> String {
        let ledger = &self.oracle.ledger;
        let active = ledger.active.iter().take(5).map(|key| format!("{key} {:?}", ledger.instances[key]));
        let waiting =
            self.clients.iter().filter(|client| client.call.is_some() || !client.jobs_held.is_empty());
        let waiting = waiting.map(|client| format!("client {} {:?}", client.number, client.call));
        let first = ledger.active.first().copied().unwrap_or(-1);
        let jobs = ledger.jobs.iter().filter(|(_, job)| job.instance == first).map(|job| format!("{job:?}"));
        let partition = Key::from_raw(first).partition();
        let replica = partition.and_then(|it| self.hosts[self.leader_of(it)?].replica(it));
        let state = replica
            .and_then(|replica| replica.engine().query_json(&GetInstance { key: first }))
            .unwrap_or_default();
        format!(
            "not at its end {} s after the faults: {} instances ({}), jobs of the first [{}], {state}, {}, \
             incidents {}, lost messages {:?}{}",
            CALM_NS_MAX / SECOND_NS,
            ledger.active.len(),
            active.collect::<Vec<_>>().join("; "),
            jobs.collect::<Vec<_>>().join("; "),
            waiting.collect::<Vec<_>>().join("; "),
            ledger.incidents.len(),
            ledger.correlations.undelivered().take(5).collect::<Vec<_>>(),
            self.describe()
        )
    }

    /// Checks all responses that clients have received against the committed log.
    ///
    /// # Errors
    /// A violation.
    pub fn check_history(&self) -> Result<(), String> {
        for (operation, key) in &self.history.created {
            if self.oracle.ledger.created.get(operation) != Some(key) {
                return Err(format!(
                    "the create {operation} was answered with {key}, which is not on the log"
                ));
            }
        }
        let mut operations = self.history.operations.clone();
        operations.retain(|operation| !self.oracle.ledger.is_deleted(operation.key));
        linear::check(&operations, JobsEnd::ByThemselves)?;
        match self.history.refused.iter().find(|it| self.oracle.ledger.has_done(**it)) {
            Some(operation) => Err(format!("operation {operation} was refused, and is on the log")),
            None => Ok(()),
        }
    }

    /// The final checks: all states agree, survive a power loss, and equal a replay of the whole log.
    ///
    /// # Errors
    /// A violation.
    pub fn final_checks(&mut self) -> Result<(), String> {
        if self.oracle.ledger.open_timer_count() > 0 {
            return Err(format!("{} timers are open after all ended", self.oracle.ledger.open_timer_count()));
        }
        for host in self.hosts_in_use() {
            self.stop_process(host, true);
            self.hosts[host].restart_ns = self.now_ns;
        }
        for host in self.hosts_in_use() {
            self.start(host)?;
        }
        if self.hosts.len() > 1 {
            self.settle()?;
        }
        let oracle = &mut self.oracle;
        let injected_damage = &self.injected_damage;
        for (number, Host { process, disk, .. }) in
            self.hosts.iter_mut().enumerate().filter(|(_, host)| !host.is_off)
        {
            let process = process.as_mut().ok_or("the last start failed")?;
            disk.inspect(|| process.read_again(number, oracle, injected_damage))?;
            process.add_to(&mut self.counts);
        }
        self.counts.mended_blocks += self.injected_damage.closed_count;
        self.check_history()?;
        let network = self.network.counts();
        let (repeated, lost) = self.relay_counts.counts();
        self.counts.repeated_messages += repeated;
        self.counts.lost_messages += lost;
        self.counts.corruptions += network.corruptions;
        self.counts.broken_connections += network.resets;
        self.counts.add(&self.oracle.counts);
        self.counts.records += self.oracle.ledger.record_count;
        self.counts.entries += self.oracle.entry_count();
        Ok(())
    }
}
