//! Notices files of a running broker that were deleted or replaced. The broker could keep writing to them, but everything that
//! it acknowledges would vanish at its exit.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidemill_admin::Records;
use tidemill_cluster::{ClusterView, Problem, joined};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::RealFiles;
use tidemill_core::task::{Next, Task};
use tidemill_directory::DataDirectory;
use tidemill_journal::JournalHandle;
use tidemill_partition::snapshot::next_on_disk;

use super::errors::no_thread;
use super::shards::Shards;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Loss {
    File(PathBuf),
    /// No snapshot covers the compacted part of the log.
    Snapshots(PartitionId),
}

struct FileCheck {
    directory: Arc<DataDirectory>,
    view: Arc<ClusterView>,
    records: Records,
    /// The inodes of the files that the broker keeps open, as of the last check.
    inodes: BTreeMap<PathBuf, u64>,
}

/// Starts the periodic check. A lost log ends the process. Lost snapshots are a problem until a new one is written.
pub(super) fn start(
    directory: Arc<DataDirectory>,
    view: Arc<ClusterView>,
    records: Records,
    shards: Arc<Shards>,
) -> Result<Task, Fatal> {
    let mut check = FileCheck { directory, view, records, inodes: BTreeMap::new() };
    let (mut suspects, mut turns) = (Vec::new(), Vec::new());
    let task = Task::start("lost-files", move || {
        // A replica quarantines and reopens its files within one turn of its shard, so a loss must outlast a turn.
        if suspects.is_empty() || shards.turn_counts().iter().zip(&turns).all(|(now, before)| now != before) {
            let losses = check.losses();
            check.report(losses.iter().filter(|loss| suspects.contains(*loss)));
            (suspects, turns) = (losses, shards.turn_counts());
        }
        Next::After(CHECK_INTERVAL)
    });
    task.map_err(|error| no_thread("lost-files", &error))
}

fn is_missing(path: &Path) -> bool {
    path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

impl FileCheck {
    /// Replicas that move away or are deleted leave `records` before their files are removed.
    fn journals(&self) -> Vec<(PartitionId, JournalHandle)> {
        self.view.map().partitions().filter_map(|id| Some((id, self.records.journal(id)?))).collect()
    }

    fn losses(&mut self) -> Vec<Loss> {
        let (directory, journals) = (Arc::clone(&self.directory), self.journals());
        let votes = journals.iter().map(|(id, _)| directory.partition_path(*id).join("vote"));
        let (known, mut losses) = (std::mem::take(&mut self.inodes), Vec::new());
        for path in std::iter::once(directory.path().join("lock")).chain(votes) {
            let (found, expected) = (path.metadata().map(|file| file.ino()), known.get(&path).copied());
            self.inodes.extend(expected.or(found.as_ref().ok().copied()).map(|inode| (path.clone(), inode)));
            if found
                .map_or_else(|error| error.kind() == ErrorKind::NotFound, |it| it != expected.unwrap_or(it))
            {
                losses.push(Loss::File(path));
            }
        }
        losses
            .extend(Some(directory.path().join("tidemill.toml")).filter(|it| is_missing(it)).map(Loss::File));
        for (id, journal) in journals {
            losses.extend(journal.lost_segment().map(Loss::File));
            let (compacted, snapshots) =
                (journal.first_index() - 1, directory.partition_path(id).join("snapshots"));
            if compacted > 0 && next_on_disk(&RealFiles, &snapshots, compacted).is_none() {
                losses.push(Loss::Snapshots(id));
            }
        }
        losses
    }

    fn report<'a>(&self, losses: impl Iterator<Item = &'a Loss>) {
        let mut partitions = Vec::new();
        for loss in losses {
            match loss {
                Loss::File(path) => {
                    let reason = format!(
                        "{} was deleted or replaced while the broker was running, so new commands would not be durable; \
                         bring back the files, replace the broker's disk, or restore a backup",
                        path.display()
                    );
                    Fatal::new(ExitCode::Damage, reason).exit()
                }
                Loss::Snapshots(id) => {
                    // The state in memory may be the last copy, so the broker must not exit.
                    let _ = std::fs::create_dir(self.directory.partition_path(*id).join("snapshots"));
                    self.records
                        .journal(*id)
                        .inspect(|journal| journal.request_snapshot(journal.readable_index()));
                    partitions.push(*id);
                }
            }
        }
        let message = (!partitions.is_empty()).then(|| {
            format!(
                "the snapshots of these partitions were deleted: {}; do not stop the broker until it has written new ones, \
                 which it does after the next command",
                joined(&partitions)
            )
        });
        self.view.problems().set(Problem::LostSnapshots, message);
    }
}
