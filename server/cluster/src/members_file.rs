//! `members.toml` in the data directory: the last known brokers, so that a restarted broker needs no contact points. A
//! helper thread writes a temporary file and renames it. Gossip restores lost members.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};

use serde::{Deserialize, Serialize};
use tidemill_core::background;
use tidemill_core::ids::BrokerId;
use tidemill_core::io::{RealFiles, replace_file};
use tidemill_net::gossip::{MEMBER_COUNT_MAX, Member, MemberState, TEXT_BYTES_MAX};

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    #[serde(default)]
    broker: Vec<Known>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Known {
    node_id: BrokerId,
    /// A string, because TOML has only signed integers.
    incarnation: String,
    peer_address: String,
    grpc_address: String,
    shards: u16,
    version: String,
}

fn place(directory: &Path) -> PathBuf {
    directory.join("members.toml")
}

/// Loads the last known members. Returns none when the file is missing, or unreadable, which is logged.
pub fn load(directory: &Path) -> Vec<Member> {
    let Ok(text) = fs::read_to_string(place(directory)) else { return Vec::new() };
    let contents: Contents = toml::from_str(&text).unwrap_or_else(|error| {
        tracing::warn!("members.toml is invalid and will be rewritten: {}", error.message());
        Contents::default()
    });
    let usable = |known: &Known| {
        let texts = [&known.peer_address, &known.grpc_address, &known.version];
        texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX) && known.node_id.get() < u32::MAX
    };
    let known = contents.broker.into_iter().filter(usable).take(MEMBER_COUNT_MAX);
    known
        .map(|known| Member {
            node: known.node_id.node(),
            incarnation: known.incarnation.parse().unwrap_or(0),
            state: MemberState::Alive,
            peer_address: known.peer_address,
            gateway_address: known.grpc_address,
            shard_count: known.shards,
            version: known.version,
        })
        .collect()
}

/// Empties the file, so that the broker finds its cluster only through its contact points.
///
/// # Errors
/// The disk failed.
pub fn forget(directory: &Path) -> std::io::Result<()> {
    save(directory, &[])
}

fn save(directory: &Path, members: &[Member]) -> std::io::Result<()> {
    let broker = members.iter().filter_map(|member| {
        Some(Known {
            node_id: member.broker()?,
            incarnation: member.incarnation.to_string(),
            peer_address: member.peer_address.clone(),
            grpc_address: member.gateway_address.clone(),
            shards: member.shard_count,
            version: member.version.clone(),
        })
    });
    let text = toml::to_string(&Contents { broker: broker.collect() }).map_err(std::io::Error::other)?;
    Ok(replace_file(&RealFiles, &place(directory), text.as_bytes())?)
}

/// Starts a helper thread that stores the latest members it receives. It ends when the sender is dropped.
///
/// # Errors
/// The system gives no thread.
pub fn keeper(directory: PathBuf) -> std::io::Result<Sender<Vec<Member>>> {
    let (sender, receiver) = channel();
    background::spawn("members", move || keep(&directory, &receiver))?;
    Ok(sender)
}

fn keep(directory: &Path, receiver: &Receiver<Vec<Member>>) {
    while let Ok(mut members) = receiver.recv() {
        members = receiver.try_iter().last().unwrap_or(members);
        if let Err(error) = save(directory, &members) {
            tracing::warn!("cannot write members.toml: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_come_back_after_a_restart() {
        let directory = std::env::temp_dir().join(format!("tidemill-members-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        assert_eq!(load(&directory), []);
        let member = Member {
            node: 3,
            incarnation: u64::MAX,
            state: MemberState::Alive,
            peer_address: "b:1".into(),
            gateway_address: "b:2".into(),
            shard_count: 4,
            version: "0.1.0".into(),
        };
        save(&directory, std::slice::from_ref(&member)).unwrap();
        assert_eq!(load(&directory), [member]);
        fs::write(place(&directory), "broker = 7").unwrap();
        assert_eq!(load(&directory), []);
        fs::remove_dir_all(&directory).unwrap();
    }
}
