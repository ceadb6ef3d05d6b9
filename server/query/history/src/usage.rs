//! What the history takes of its space and of its days.

use tidemill_core::ids::PartitionId;

use crate::History;
use crate::archive::DAY_MS;
use crate::database::file_bytes;

/// Over all partitions of the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// Bytes on disk.
    pub bytes: u64,
    /// Bytes that it may take.
    pub bytes_max: u64,
    /// The days on which stored instances have ended.
    pub days: usize,
    /// Days that it may reach back.
    pub days_max: u32,
}

impl History {
    /// Asks the disk.
    ///
    /// # Errors
    /// The disk fails.
    pub fn usage(&self) -> std::io::Result<Usage> {
        let mut days = std::collections::BTreeSet::new();
        for (_, gate) in self.gates() {
            let catalog = gate.read().clone();
            days.extend(
                catalog
                    .segments
                    .iter()
                    .filter_map(|segment| segment.times())
                    .map(|(_, last_ms)| last_ms / DAY_MS),
            );
            days.extend(catalog.finished().map(|(_, document)| document.day()));
        }
        let (partitions, days) = (self.partitions(), days.len());
        let bytes = partitions.iter().map(|it| self.bytes_of(*it)).sum::<std::io::Result<u64>>()?;
        let bytes_max = self.settings.share() * partitions.len().max(1) as u64;
        Ok(Usage { bytes, bytes_max, days, days_max: self.policy().days })
    }

    /// The percentage of its share of the size limit that the fullest partition uses.
    ///
    /// # Errors
    /// The disk fails.
    pub fn fullest_percent(&self) -> std::io::Result<u64> {
        let bytes = self
            .partitions()
            .into_iter()
            .try_fold(0, |most, it| self.bytes_of(it).map(|own| own.max(most)))?;
        Ok(100 * bytes / self.settings.share().max(1))
    }

    fn bytes_of(&self, partition: PartitionId) -> std::io::Result<u64> {
        let files = self.settings.files(partition);
        let segments = files.segments()?.into_iter().flat_map(|number| files.segment_paths(number));
        let paths = segments
            .chain(files.groups()?)
            .chain(files.day_files()?)
            .chain([files.definitions(), files.running()]);
        Ok(paths.map(|path| file_bytes(&path)).sum())
    }
}
