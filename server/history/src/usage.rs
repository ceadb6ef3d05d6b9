//! What the history takes of its space and of its days.

use crate::History;
use crate::files::Files;

/// Over all partitions of the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// Bytes on disk.
    pub bytes: u64,
    /// Bytes that it may take.
    pub bytes_max: u64,
    /// Days of which something is kept, in the partition that reaches back the furthest.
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
        let (mut bytes, mut days) = (0, 0);
        let partitions = self.partitions();
        for partition in &partitions {
            let files = Files::open(&self.settings.partition_folder(*partition))?;
            let of_days = files.days()?;
            days = days.max(of_days.len());
            let paths = of_days.into_iter().map(|day| files.day(day));
            let paths = paths.chain([files.definitions(), files.running()]);
            bytes += paths.map(|path| Files::byte_count(&path)).sum::<u64>();
        }
        let bytes_max = self.settings.share() * partitions.len().max(1) as u64;
        Ok(Usage { bytes, bytes_max, days, days_max: self.settings.days })
    }
}
