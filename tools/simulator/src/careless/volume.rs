//! A copy of a machine's disk, such as a snapshot of a cloud volume.

use std::path::PathBuf;

use tidemill_core::io::{Files, IoError, OpenOptions};
use tidemill_net::gossip::Member;

use crate::host::{Host, directory_of};
use crate::site::Site;
use crate::world::World;

/// The files and the stored state of a machine at one instant.
pub struct Volume {
    files: Vec<(PathBuf, Vec<u8>)>,
    site: Site,
    known: Vec<Member>,
    /// The number of forced recoveries before the copy.
    forced_count: u64,
}

impl Volume {
    /// Copies the disk of each machine.
    pub fn copy_all(world: &World) -> Vec<Self> {
        let copy = |host: &Host| {
            let files = host
                .disk
                .paths()
                .into_iter()
                .filter_map(|path| Some((path.clone(), host.disk.content(&path)?)));
            let (site, known, forced_count) =
                (host.site.clone(), host.known.clone(), world.counts.forced_machines);
            Self { files: files.collect(), site, known, forced_count }
        };
        world.hosts.iter().map(copy).collect()
    }

    /// Whether it has a replica of every partition, and no forced recovery has fenced them.
    pub fn can_vote(&self, world: &World) -> bool {
        let has_files =
            |partition| self.files.iter().any(|(path, _)| path.starts_with(directory_of(partition)));
        self.forced_count == world.counts.forced_machines
            && world.oracle.catalog.partitions().into_iter().all(has_files)
    }

    /// Replaces the disk of the machine that it was copied from.
    pub fn attach(&self, world: &mut World) -> Result<(), String> {
        let number = self.site.number;
        world.replace_disk(number);
        world.trace.event(world.now_ns, "volume attached", &[number as i64], String::new);
        let host = &mut world.hosts[number];
        host.site.has_backups = std::mem::replace(&mut host.site, self.site.clone()).has_backups;
        host.known.clone_from(&self.known);
        host.disk.inspect(|| self.write(&*host.disk.files())).map_err(|error| error.to_string())
    }

    /// A machine with another address and this disk.
    pub fn attach_elsewhere(&self, world: &mut World) -> Result<Host, String> {
        let mut site = self.site.clone();
        site.copy_of = Some(std::mem::replace(&mut site.number, world.hosts.len()));
        let mut host = world.outside_host(site);
        host.known.clone_from(&self.known);
        host.disk.inspect(|| self.write(&*host.disk.files())).map_err(|error| error.to_string())?;
        Ok(host)
    }

    /// This disk with the logs and snapshots of an earlier copy.
    pub fn with_logs_of(mut self, earlier: Self) -> Self {
        let is_vote = |(path, _): &(PathBuf, Vec<u8>)| path.ends_with("vote");
        self.files.retain(is_vote);
        self.files.extend(earlier.files.into_iter().filter(|file| !is_vote(file)));
        self
    }

    /// Whether another machine has stored a later epoch of this disk.
    pub fn is_known_to_be_old(&self, witness: &Host) -> bool {
        let (own, remembered) =
            (&self.site.epochs.own, witness.site.epochs.peers.get(&self.site.broker_id()));
        remembered.is_some_and(|epoch| !own.includes(*epoch))
    }

    fn write(&self, files: &dyn Files) -> Result<(), IoError> {
        for (path, content) in &self.files {
            let directory = path.parent().expect("a file is in a directory");
            files.create_directories(directory)?;
            let file =
                files.open(path, OpenOptions { write: true, create: true, ..OpenOptions::default() })?;
            if !content.is_empty() {
                files.write_at_durable(&file, 0, content)?;
            }
            files.sync_directory(directory)?;
        }
        Ok(())
    }
}
