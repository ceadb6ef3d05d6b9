//! Serves searches from this broker's history, after it has caught up with the log.

use tidemill_core::ids::{Key, PartitionId};
use tidemill_core::time::Clock;
use tidemill_directory::HISTORY;
use tidemill_history::History;
use tidemill_search::entity::PROCESS_INSTANCES;
use tidemill_search::limits::SEARCH_WAIT_MAX;
use tidemill_search::scatter::LocalHistory;
use tidemill_search::{
    Completeness, Lookup, Part, Query, RecordsQuery, Response, Scope, SearchError, Statistic, Visibility,
};
use tidemill_sinks::Sinks;

use crate::Records;
use crate::trail::{self, Instance};

/// The history, and the log for records that the history does not store.
pub struct BrokerHistory {
    /// The sinks, of which the history is one.
    pub sinks: Sinks,
    /// The history.
    pub history: History,
    /// The logs.
    pub records: Records,
    /// The broker's clock.
    pub clock: Clock,
}

impl BrokerHistory {
    /// Returns the scope's view of the history, and the partitions that did not catch up in time.
    fn catch_up(&self, scope: &Scope) -> (History, Vec<PartitionId>) {
        let lagging = self.sinks.catch_up(HISTORY, &scope.partitions, SEARCH_WAIT_MAX);
        if !lagging.is_empty() {
            tracing::debug!(partitions = ?lagging, "searching before the history has caught up");
        }
        (self.history.only(&scope.partitions).limited_to(scope.visibility.clone()), lagging)
    }

    fn records(
        &self,
        history: &History,
        query: &RecordsQuery,
        scope: &Scope,
    ) -> Result<Response, SearchError> {
        let partition = Key::from_raw(query.instance).partition();
        let journal = partition.and_then(|partition| self.records.journal(partition));
        let (Some(span), Some(partition), Some(journal)) =
            (history.span_of(query.instance)?, partition, journal)
        else {
            return Err(SearchError::not_found(&PROCESS_INSTANCES, query.instance));
        };
        let processes = scope.visibility.as_ref().map(Visibility::patterns);
        let policy = history.confirmed_policy().map_err(SearchError::storage)?;
        let (masks, removed_masks) = (&policy.masks, &policy.removed_masks);
        let instance = Instance { partition, span, masks, removed_masks, processes, clock: &self.clock };
        Ok(Response::json(&trail::read(&journal, query, &instance).map_err(SearchError::storage)?))
    }
}

impl LocalHistory for BrokerHistory {
    fn partitions(&self) -> Vec<PartitionId> {
        self.history.partitions()
    }

    fn is_exported(&self, partition: PartitionId) -> bool {
        self.history.is_exported(partition)
    }

    fn copying(&self) -> Vec<PartitionId> {
        self.history.copying()
    }

    fn part(
        &self,
        query: &Query,
        statistic: Option<&Statistic>,
        scope: &Scope,
    ) -> Result<(Part, Vec<PartitionId>, Completeness), SearchError> {
        let (history, mut incomplete) = self.catch_up(scope);
        // Both before and after the search, because the files can be closed in between.
        incomplete.extend(history.incomplete());
        let (part, unavailable, completeness) = history.search(query, statistic)?;
        incomplete.extend(unavailable);
        incomplete.extend(history.incomplete());
        let incomplete = scope.partitions.iter().copied().filter(|partition| incomplete.contains(partition));
        Ok((part, incomplete.collect(), completeness))
    }

    fn lookup(&self, lookup: &Lookup, scope: &Scope) -> Result<Response, SearchError> {
        let (history, lagging) = self.catch_up(scope);
        let result = match lookup {
            Lookup::Records(query) => self.records(&history, query, scope),
            _ => history.lookup(lookup),
        };
        match result {
            Err(SearchError::NotFound(reason)) if !lagging.is_empty() || !history.incomplete().is_empty() => {
                Err(SearchError::NotFound(format!(
                    "{reason}, but the history has not caught up with the log; try again"
                )))
            }
            result => result,
        }
    }
}

#[cfg(test)]
mod tests;
