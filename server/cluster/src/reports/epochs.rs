//! Epochs, by which a broker's peers recognize an old copy of its disk.
//!
//! A running broker advances its epoch regularly, and announces it only when it is durable. Its peers remember the last one.
//! A disk that does not have a remembered epoch was copied before that, and may have lost votes and entries since.
//!
//! Each start adds a random token, so a copy cannot catch up by running on its own. A new disk, or an old copy whose replicas
//! have been told of the rollback, starts a new generation. That supersedes all memories of earlier ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::BrokerId;

/// The number of starts that a disk remembers. An earlier one cannot be checked.
const START_COUNT_MAX: usize = 32;

/// A point in the life of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    generation: u64,
    /// Identifies the start.
    token: u64,
    /// Grows across all starts.
    number: u64,
}

/// The epochs of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskEpochs {
    /// 0 while no replica on the disk has voted, so that it has nothing to forget.
    generation: u64,
    /// The token and the last number of each start, the oldest one first.
    starts: Vec<(u64, u64)>,
}

impl DiskEpochs {
    /// A disk with replicas from a release that had no epochs.
    pub fn of_earlier_release() -> Self {
        Self { generation: 1, starts: Vec::new() }
    }

    /// Whether the disk has no generation yet.
    pub fn is_blank(&self) -> bool {
        self.generation == 0
    }

    pub(super) fn is_renewal_of(&self, other: &Self) -> bool {
        self.generation > other.generation
    }

    pub(super) fn is_superseded_by(&self, epoch: Epoch) -> bool {
        !self.is_blank() && epoch.generation > self.generation
    }

    /// A value that grows with each epoch of a disk.
    pub fn age(&self) -> (u64, u64) {
        (self.generation, self.starts.last().map_or(0, |(_, number)| *number))
    }

    /// The latest epoch.
    pub fn latest(&self) -> Option<Epoch> {
        let (token, number) = *self.starts.last().filter(|_| !self.is_blank())?;
        Some(Epoch { generation: self.generation, token, number })
    }

    /// Whether the disk has been in this epoch, as far as that can be checked, or has replaced the disk that was.
    pub fn includes(&self, epoch: Epoch) -> bool {
        if self.is_blank() || self.generation != epoch.generation {
            return self.is_blank() || self.generation > epoch.generation;
        }
        match self.starts.iter().find(|(token, _)| *token == epoch.token) {
            Some((_, last)) => epoch.number <= *last,
            None => self.starts.len() >= START_COUNT_MAX && epoch.number < self.starts[0].1,
        }
    }

    /// Advances the epoch of the start with this token.
    pub fn advance(&mut self, token: u64) {
        let number = self.starts.last().map_or(0, |(_, last)| *last) + 1;
        self.starts.pop_if(|(last, _)| *last == token);
        self.starts.drain(..(self.starts.len() + 1).saturating_sub(START_COUNT_MAX));
        self.starts.push((token, number));
    }

    /// Starts a generation after `remembered`. The clock orders it after those that only absent peers remember.
    pub fn renew(&mut self, remembered: Option<Epoch>, now_ms: i64) {
        let previous = self.generation.max(remembered.map_or(0, |it| it.generation));
        *self = Self { generation: (previous + 1).max(now_ms.max(0) as u64), starts: Vec::new() };
    }
}

impl Epoch {
    /// The one with the later generation.
    pub(super) fn later(self, other: Option<Self>) -> Self {
        other.filter(|it| it.generation > self.generation).unwrap_or(self)
    }

    /// Whether both belong to the same start.
    pub fn has_start_of(self, other: Self) -> bool {
        (self.generation, self.token) == (other.generation, other.token)
    }
}

/// The epochs that a data directory stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EpochRecord {
    /// The epochs of this data directory.
    pub own: DiskEpochs,
    /// The latest known epoch of each peer.
    pub peers: BTreeMap<BrokerId, Epoch>,
    /// The advertised peer address at the last start.
    pub address: String,
    /// The contact points at the last start.
    pub contact_points: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(mut disk: DiskEpochs, token: u64, epoch_count: usize) -> DiskEpochs {
        (0..epoch_count).for_each(|_| disk.advance(token));
        disk
    }

    #[test]
    fn a_copy_never_catches_up_with_its_original() {
        let copy = started(DiskEpochs::of_earlier_release(), 1, 3);
        let restarted = started(copy.clone(), 2, 1);
        for original in [started(copy.clone(), 1, 1), restarted] {
            let remembered = original.latest().unwrap();
            assert!(original.includes(remembered) && original.includes(copy.latest().unwrap()));
            assert!(!copy.includes(remembered));
            assert!(!started(started(copy.clone(), 3, 100), 4, 100).includes(remembered));
        }
    }

    #[test]
    fn an_old_memory_accepts_a_disk_that_has_restarted_often_or_was_replaced() {
        let first = started(DiskEpochs::of_earlier_release(), 1, 1);
        let remembered = first.latest().unwrap();
        let mut disk = (2..200).fold(first.clone(), |disk, token| started(disk, token, 1));
        assert_eq!(disk.starts.len(), START_COUNT_MAX);
        assert!(disk.includes(remembered) && DiskEpochs::default().includes(remembered));
        // The clock is unusable.
        disk.renew(Some(remembered), -5);
        disk.advance(7);
        assert!(disk.includes(remembered) && !first.includes(disk.latest().unwrap()));
    }
}
