//! `topics.toml` in the data directory: the topics whose partitions this broker has brought up. At the next start they
//! are available without the catalog. The file is written to a temporary file and renamed. Missing topics are read from
//! the catalog again.

use std::fs;
use std::io;
use std::path::Path;

use crate::{Policy, Topic};
use serde::{Deserialize, Serialize};
use tidemill_core::io::{RealFiles, replace_file};
use tidemill_core::limits::PARTITION_COUNT_MAX;
use tidemill_record::TopicStage;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Contents {
    #[serde(default)]
    topic: Vec<Known>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Known {
    name: String,
    first_partition: u32,
    partitions: u32,
    replication_factor: u32,
    #[serde(default)]
    tenant: String,
    #[serde(default)]
    placement: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    extends: Option<u32>,
    /// The name of the stage, unless it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stage: Option<String>,
}

/// Loads the topics. Returns none when the file is missing. An unusable file is logged, and written again once the
/// catalog is known.
pub fn load(directory: &Path, default_partition_count: u32, broker_count: u32) -> Vec<Topic> {
    let Ok(text) = fs::read_to_string(directory.join("topics.toml")) else { return Vec::new() };
    let parsed = toml::from_str(&text).map_err(|error: toml::de::Error| error.message().to_owned());
    let contents: Contents =
        crate::checked_text::verify(&text).map_err(str::to_owned).and(parsed).unwrap_or_else(|error| {
            tracing::warn!("topics.toml is invalid and will be rewritten: {error}");
            Contents::default()
        });
    let mut end = default_partition_count + 1;
    let mut topics = Vec::new();
    for known in contents.topic {
        let last = known.first_partition.saturating_add(known.partitions);
        let fits = known.first_partition >= end && last <= PARTITION_COUNT_MAX as u32 + 1;
        let stage = known.stage.as_deref().map_or(Some(TopicStage::Active), TopicStage::from_name);
        let is_topic = |first| {
            first == 1 || topics.iter().any(|it: &Topic| (it.first_partition, it.extends) == (first, None))
        };
        let fits = fits && stage.is_some() && known.extends.is_none_or(is_topic);
        // A restored cluster may be too small for a topic that no longer exists.
        let has_brokers =
            stage == Some(TopicStage::Deleted) || (1..=broker_count).contains(&known.replication_factor);
        if !fits || known.partitions == 0 || !has_brokers {
            tracing::warn!(topic = %known.name, "topics.toml contains an invalid topic; it will be reloaded from the catalog");
            break;
        }
        end = last;
        topics.push(Topic {
            name: known.name,
            first_partition: known.first_partition,
            partition_count: known.partitions,
            replication_factor: known.replication_factor,
            tenant: known.tenant,
            placement: Policy::named(&known.placement),
            extends: known.extends,
            stage: stage.unwrap_or_default(),
            ..Topic::default()
        });
    }
    topics
}

/// Writes the topics durably.
///
/// # Errors
/// The file cannot be written.
pub fn save(directory: &Path, topics: &[Topic]) -> io::Result<()> {
    let topic = topics.iter().map(|topic| Known {
        name: topic.name.clone(),
        first_partition: topic.first_partition,
        partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        tenant: topic.tenant.clone(),
        placement: topic.placement.map_or("", Policy::name).to_owned(),
        extends: topic.extends,
        stage: (topic.stage != TopicStage::Active).then(|| topic.stage.name().to_owned()),
    });
    let text = toml::to_string(&Contents { topic: topic.collect() }).map_err(io::Error::other)?;
    Ok(replace_file(
        &RealFiles,
        &directory.join("topics.toml"),
        crate::checked_text::sealed(&text).as_bytes(),
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_survive_a_restart_and_invalid_ones_are_skipped() {
        let directory = std::env::temp_dir().join(format!("tidemill-topics-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        assert!(load(&directory, 2, 3).is_empty());
        let topic = |name: &str, first_partition, replication_factor| Topic {
            name: name.to_owned(),
            first_partition,
            partition_count: 2,
            replication_factor,
            tenant: "acme".to_owned(),
            placement: Some(Policy::LeastLoaded),
            ..Topic::default()
        };
        let topics =
            [topic("a", 3, 1), Topic { extends: Some(3), stage: TopicStage::Moving, ..topic("a", 5, 3) }];
        save(&directory, &topics).unwrap();
        assert_eq!(load(&directory, 2, 3), topics);
        assert_eq!(load(&directory, 2, 2), topics[..1], "more copies than brokers");
        assert!(load(&directory, 3, 3).is_empty(), "partitions of the default topic");
        fs::write(directory.join("topics.toml"), "topic = 1").unwrap();
        assert!(load(&directory, 2, 3).is_empty());
        fs::remove_dir_all(&directory).unwrap();
    }
}
