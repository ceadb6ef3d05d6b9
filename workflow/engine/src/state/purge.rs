//! Deletes all process data of a partition.

use super::{ShownTime, State};
use crate::table::{AnyTable, ColdUse, Registry, TableId};

impl State {
    /// The tables with process data. The others hold the counters, the topics, the job policies, and the cluster's membership
    /// and identity.
    fn purged_tables(&self) -> Vec<TableId> {
        let mut retained = vec![
            self.counters.id(),
            self.topics.id(),
            self.cluster.id(),
            self.metadata.id(),
            self.job_policies.id(),
            self.growth.id(),
            self.growth_sources.id(),
        ];
        retained.extend(self.identity_tables());
        Self::TABLES.iter().map(|(id, _)| *id).filter(|id| !retained.contains(id)).collect()
    }

    /// The number and size of the rows that a purge deletes, including those on disk.
    pub fn purged_size(&self) -> ColdUse {
        let sizes = self.purged_tables().into_iter().map(|id| self.store(id).expect("declared").sums().rows);
        sizes.fold(ColdUse::default(), |total, size| ColdUse {
            row_count: total.row_count + size.row_count,
            bytes: total.bytes + size.bytes,
        })
    }

    /// Deletes all process data and resets the clock. Keys and positions continue, so that a late request for something
    /// that was deleted cannot affect anything newer.
    pub fn purge(&mut self) {
        assert!(self.changed_elements.is_empty(), "a purge is the only event of its entry");
        let mut tables = self.purged_tables();
        // A table with cold rows aborts the entry until they are loaded. If it is first, there is nothing to undo.
        tables.sort_by_key(|id| self.store(*id).expect("declared").cold_ranges().iter().next().is_none());
        for id in tables {
            let (table, undo) = self.store_mut(id).expect("declared");
            table.clear(undo);
        }
        self.show_time(ShownTime::Machine);
    }
}
