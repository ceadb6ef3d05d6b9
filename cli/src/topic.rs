//! `tidemill topic`: creates, lists and deletes topics. A topic is a group of partitions with its own resources and logs.

use clap::{Args, Subcommand, ValueEnum};
use http::Method;
use serde_json::json;
use tidemill_api::operations::{TopicDeletion, TopicList, TopicSummary};

use super::connection::Connection;
use super::{CliError, json, output};
use tidemill_broker::config::PlacementChoice;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create a topic
    ///
    /// A topic has its own partitions, deployments, instances, messages and jobs. Clients select it with the `tidemill-topic`
    /// header, or through the tenant that is bound to it. Creating a topic that already exists with the same settings has no
    /// effect.
    Create(Create),
    /// List topics and their partitions
    List(Connection),
    /// Delete a topic and all its data
    ///
    /// This deletes the topic's deployments, instances, messages and history on all brokers. It cannot be undone, and is
    /// refused while a sink lacks records of the topic. The name and the tenant can be used for a new topic afterward.
    Delete(Delete),
}

#[derive(Args, Debug)]
pub struct Delete {
    /// Name of the topic
    name: String,
    /// Show what would be deleted without deleting it
    #[arg(long)]
    dry_run: bool,
    /// Delete the topic even if it has running instances or buffered messages, or if a partition is unavailable
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Create {
    /// Name of the topic: up to 64 letters, digits, periods, underscores and hyphens
    name: String,
    /// Number of partitions
    #[arg(long, default_value_t = 1, value_name = "N")]
    partitions: u32,
    /// Number of replicas of each partition [default: the same as for the default topic, at most one per broker]
    #[arg(long, value_name = "N")]
    replication_factor: Option<u32>,
    /// Tenant whose requests are routed to this topic
    #[arg(long, value_name = "TENANT")]
    tenant: Option<String>,
    /// How new instances are assigned to partitions [default: the broker's --placement setting]
    #[arg(long, value_enum)]
    placement: Option<PlacementChoice>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Create(create) => create.run(),
        Verb::List(connection) => list(connection),
        Verb::Delete(delete) => delete.run(),
    }
}

/// Checks a name before it becomes part of a request's path.
fn check(what: &str, text: &str) -> Result<(), CliError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !text.is_empty() && text.len() <= 64 && text.bytes().all(is_plain) {
        return Ok(());
    }
    Err(CliError::Other(format!(
        "{what} must consist of 1 to 64 letters, digits, '.', '_' and '-', but is '{text}'"
    )))
}

impl Create {
    fn run(&self) -> Result<(), CliError> {
        check("the topic name", &self.name)?;
        let (name, partitions) = (&self.name, self.partitions);
        let mut path = format!("/topics?name={name}&partitions={partitions}");
        if let Some(factor) = self.replication_factor {
            path.push_str(&format!("&replication_factor={factor}"));
        }
        if let Some(tenant) = &self.tenant {
            check("--tenant", tenant)?;
            path.push_str(&format!("&tenant={tenant}"));
        }
        if let Some(value) = self.placement.and_then(|choice| choice.to_possible_value()) {
            path.push_str(&format!("&placement={}", value.get_name()));
        }
        let topic: TopicSummary = self.connection.post_json(&path)?;
        output::text_or_json(&format!("topic {name} has partitions {}", partitions_of(&topic)), json!(topic));
        Ok(())
    }
}

impl Delete {
    fn run(&self) -> Result<(), CliError> {
        check("the topic name", &self.name)?;
        let Self { name, force, .. } = self;
        let request = |dry_run: bool| {
            let path = format!("/topics?name={name}&dry_run={dry_run}&force={force}");
            self.connection.request_json(Method::DELETE, &path, String::new())
        };
        let describe = |deletion: &TopicDeletion| {
            let [instances, messages] = [deletion.running_instances, deletion.buffered_messages]
                .map(|count| count.map_or("an unknown number of".to_owned(), |count| count.to_string()));
            format!(
                "topic {name}, with partitions {}, {instances} running instance(s), {messages} buffered message(s), and its \
                 history",
                partitions_of(&deletion.topic)
            )
        };
        if !self.dry_run && !self.yes {
            crate::confirmation::confirm_deletion(&describe(&request(true)?))?;
        }
        let topic = request(self.dry_run)?;
        let done = if self.dry_run { "would delete" } else { "deleted" };
        output::text_or_json(&format!("{done} {}", describe(&topic)), json!(topic));
        Ok(())
    }
}

fn partitions_of(topic: &TopicSummary) -> String {
    let ranges =
        topic.partitions.chunk_by(|one, next| one.get() + 1 == next.get()).map(|range| match range {
            [first, .., last] => format!("{first} to {last}"),
            _ => range[0].to_string(),
        });
    ranges.collect::<Vec<_>>().join(", ")
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let list: TopicList = connection.get_json("/topics")?;
    if json::is_requested() {
        json::print(json!(list.topics));
    } else {
        output::table_of!(&list.topics, |it| "TOPIC": it.name, "PARTITIONS": partitions_of(it),
            "REPLICATION FACTOR": it.replication_factor, "TENANT": it.tenant, "PLACEMENT": it.placement);
    }
    Ok(())
}
