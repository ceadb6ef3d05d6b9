//! `cluster.toml` in the data directory: changes of the brokers and of the placement that this broker has applied. It
//! is written to a temporary file and renamed before the broker acts on a change. Missing changes are read from the
//! catalog again.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidemill_core::io::{RealFiles, replace_file};

use super::{ClusterRow, ReplicaPlacement, checked_text};

const NAME: &str = "cluster.toml";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    #[serde(default)]
    change: Vec<ClusterRow>,
}

/// Loads the placement of a cluster with `initial_broker_count` initial brokers.
///
/// # Errors
/// The file exists but cannot be read. Without it, a moved partition could be taken for one that never moved.
pub fn load(directory: &Path, initial_broker_count: u32) -> io::Result<ReplicaPlacement> {
    let mut placement = ReplicaPlacement::with_initial_brokers(initial_broker_count);
    let text = match fs::read_to_string(directory.join(NAME)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(placement),
        Err(error) => return Err(error),
    };
    checked_text::verify(&text).map_err(io::Error::other)?;
    let contents: Contents =
        toml::from_str(&text).map_err(|error| io::Error::other(error.message().to_owned()))?;
    if contents.change.iter().any(|row| row.brokers.is_empty() || row.change == 0) {
        return Err(io::Error::other("a membership change has no number or no brokers"));
    }
    if contents.change.iter().any(|row| !row.layout.fits(row.brokers.len())) {
        return Err(io::Error::other("a membership change has invalid zones or replication factors"));
    }
    placement.learn(contents.change);
    Ok(placement)
}

/// Writes the file durably.
///
/// # Errors
/// The file cannot be written.
pub fn save(directory: &Path, placement: &ReplicaPlacement) -> io::Result<()> {
    let contents = Contents { change: placement.rows().cloned().collect() };
    let text = toml::to_string(&contents).map_err(io::Error::other)?;
    Ok(replace_file(&RealFiles, &directory.join(NAME), checked_text::sealed(&text).as_bytes())?)
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::BrokerId;

    use super::*;

    #[test]
    fn changes_come_back_after_a_restart() {
        let directory = std::env::temp_dir().join(format!("tidemill-changes-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let mut placement = load(&directory, 3).unwrap();
        assert_eq!(placement, ReplicaPlacement::with_initial_brokers(3));
        let roster = ClusterRow {
            change: 1,
            brokers: BrokerId::list(&[0, 1, 2, 3]),
            first_partition: 4,
            cause: tidemill_record::ChangeCause::Request,
            ..ClusterRow::default()
        };
        let moved = ClusterRow {
            change: 2,
            partition: 2,
            brokers: BrokerId::list(&[1, 2, 3]),
            former: BrokerId::list(&[0]),
            ..ClusterRow::default()
        };
        placement.learn([roster, moved]);
        save(&directory, &placement).unwrap();
        assert_eq!(load(&directory, 3).unwrap(), placement);
        fs::write(directory.join(NAME), "change = 1").unwrap();
        assert!(load(&directory, 3).is_err(), "not to be taken for none");
        fs::remove_dir_all(&directory).unwrap();
    }
}
