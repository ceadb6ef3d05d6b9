//! Clients that wait for more than the result of their command: for the result of a process instance, for a command to
//! reach all partitions, or for a process instance to receive a message. This list is volatile: after a restart or a
//! change of the leader these clients get no answer, while their process instances continue. It is bounded. If a command
//! fails, its changes to the list are undone.

use std::sync::Arc;

use hashbrown::HashMap;
use tidemill_record::ListBuffer;

use crate::limits::AWAITED_RESULTS_MAX;

/// A waiting client.
#[derive(Debug, Default)]
pub struct AwaitingClient {
    /// The id of its request.
    pub request_id: i64,
    /// For a process instance result: names of the requested variables; empty for all.
    pub fetch_variables: ListBuffer,
    /// For a distributed command: the encoded value of the answer. For a process instance result: the encoded
    /// [`LabelsRow`](crate::state::LabelsRow) of the instance, or nothing.
    pub value: Vec<u8>,
    /// For a distributed command: the warnings of the response.
    pub warnings: String,
}

/// The waiting clients by key of the process instance, distributed command or message.
#[derive(Debug, Default)]
pub struct AwaitingClients {
    by_key: HashMap<i64, Arc<AwaitingClient>>,
    /// The previous entries of all keys that the current entry of the log changed.
    changes: Vec<(i64, Option<Arc<AwaitingClient>>)>,
    /// The part of them from before the current command.
    changes_before: usize,
}

impl AwaitingClients {
    /// Adds a client. Returns false if there are too many.
    pub fn insert(&mut self, key: i64, awaiting: AwaitingClient) -> bool {
        if self.is_full() {
            return false;
        }
        let before = self.by_key.insert(key, Arc::new(awaiting));
        self.changes.push((key, before));
        true
    }

    /// Removes the client that waits for this key.
    pub fn remove(&mut self, key: i64) -> Option<Arc<AwaitingClient>> {
        let removed = self.by_key.remove(&key)?;
        self.changes.push((key, Some(removed.clone())));
        Some(removed)
    }

    /// The key for which a request waits.
    pub fn key_of(&self, request_id: i64) -> Option<i64> {
        let mut all = self.by_key.iter();
        all.find(|(_, awaiting)| awaiting.request_id == request_id).map(|(key, _)| *key)
    }

    /// Whether the limit is reached.
    pub fn is_full(&self) -> bool {
        self.by_key.len() >= AWAITED_RESULTS_MAX
    }

    /// Whether there are no waiting clients.
    pub fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Removes all clients and calls `callback` with their request ids, in ascending order.
    pub fn remove_all(&mut self, callback: impl FnMut(i64)) {
        let mut all: Vec<i64> = self.by_key.drain().map(|(_, awaiting)| awaiting.request_id).collect();
        all.sort_unstable();
        all.into_iter().for_each(callback);
        self.entry_begins();
    }

    /// Starts recording the changes of an entry of the log.
    pub fn entry_begins(&mut self) {
        self.changes.clear();
        self.changes_before = 0;
    }

    /// Starts recording the changes of a command.
    pub fn command_begins(&mut self) {
        self.changes_before = self.changes.len();
    }

    /// Undoes the changes of a whole entry.
    pub fn entry_failed(&mut self) {
        self.changes_before = 0;
        self.command_failed();
    }

    /// Undoes the changes of the command.
    pub fn command_failed(&mut self) {
        while self.changes.len() > self.changes_before {
            let (key, before) = self.changes.pop().expect("there are more than before");
            match before {
                Some(awaiting) => self.by_key.insert(key, awaiting),
                None => self.by_key.remove(&key),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting(request_id: i64) -> AwaitingClient {
        AwaitingClient { request_id, ..Default::default() }
    }

    #[test]
    fn changes_of_a_failed_command_are_undone() {
        let mut awaiting = AwaitingClients::default();
        assert!(awaiting.insert(1, waiting(10)));
        awaiting.command_begins();
        assert_eq!(awaiting.remove(1).map(|found| found.request_id), Some(10));
        assert!(awaiting.insert(2, waiting(20)) && awaiting.insert(1, waiting(30)));
        awaiting.command_failed();
        assert_eq!(awaiting.remove(1).map(|found| found.request_id), Some(10));
        assert!(awaiting.remove(2).is_none() && awaiting.is_empty());
    }
}
