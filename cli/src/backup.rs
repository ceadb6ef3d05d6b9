//! `tidemill backup`: creates, lists, verifies, restores and deletes backups.

mod moment;

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemill_api::Message;
use tidemill_api::backups::{BackupList, BackupRequest, BackupStatus};
use tidemill_backup::{
    BackupId, Key, Location, Overview, Progress, RestoreTarget, State, delete, list, time_text,
};
use tidemill_core::ids::BrokerId;
use tidemill_dispatch::Reason;
use tidemill_recovery::{Restore, StoreSettings, verify_backup};

use crate::connection::Connection;
use crate::{CliError, json, output};
use moment::To;

/// The time between two requests for the state of a running backup.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How often a backup is requested again while another one runs. The broker waits for ten seconds each time.
const BUSY_RETRY_COUNT: usize = 360;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Back up all partitions of a running cluster
    ///
    /// The brokers must have been started with --backup-store. Backups are incremental: only data that is not yet in the
    /// store is uploaded. The command waits until the backup is complete.
    Create(Create),
    /// List backups and the time ranges available for point-in-time recovery
    List(List),
    /// Verify that a backup and its archived log can be restored
    Verify(Verify),
    /// Restore a backup into a new data directory
    ///
    /// Run this command once for each broker of the new cluster, with that broker's --node-id and otherwise identical
    /// options. Then start all of the brokers. The old cluster can keep running, because the new cluster ignores it.
    ///
    /// Use --to to restore any point in time that `tidemill backup list` shows.
    Restore(Box<RestoreArguments>),
    /// Delete a backup and the data that no other backup uses
    ///
    /// Deleting the only complete backup of a cluster needs a confirmation or --yes.
    Delete(Delete),
    /// Generate an encryption key for a backup store
    NewKey {
        /// File to write the key to. It must not exist yet
        file: PathBuf,
    },
}

/// Options of `create`.
#[derive(Args, Debug)]
pub struct Create {
    /// Numeric ID of the backup [default: the current time, such as 20260131235959]
    id: Option<BackupId>,
    #[command(flatten)]
    connection: Connection,
}

/// A store that is read without a broker.
#[derive(Args, Clone, Debug)]
struct Place {
    /// Backup store to access directly, without a broker: `file:///DIRECTORY` or `s3://BUCKET/PREFIX` (also `gs://` and
    /// `az://`). Credentials are read from the environment
    #[arg(long, env = "TIDEMILL_BACKUP_STORE", value_name = "URL")]
    backup_store: Option<Location>,
    /// Key file of an encrypted backup store
    #[arg(long, env = "TIDEMILL_BACKUP_KEY_FILE", value_name = "FILE")]
    backup_key_file: Option<PathBuf>,
}

/// Options of `list`.
#[derive(Args, Debug)]
pub struct List {
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    connection: Connection,
}

/// Options of `verify`.
#[derive(Args, Debug)]
pub struct Verify {
    /// ID of the backup
    id: BackupId,
    #[command(flatten)]
    place: Place,
}

/// Options of `delete`.
#[derive(Args, Debug)]
pub struct Delete {
    /// ID of the backup
    id: BackupId,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    place: Place,
    #[command(flatten)]
    connection: Connection,
}

/// Options of `restore`.
#[derive(Args, Debug)]
pub struct RestoreArguments {
    /// ID of the backup. With --to, the default is the newest backup before that time. With `--to latest`, it
    /// selects the cluster, if the store has the backups of several
    #[arg(required_unless_present = "to")]
    id: Option<BackupId>,
    /// Point in time to restore, such as `2026-01-31T14:30:00+01:00` or `2026-01-31 14:30 Europe/Berlin`. The zone is
    /// required unless the machine uses UTC. Use `latest` to restore everything in the store
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    to: Option<To>,
    #[command(flatten)]
    place: Place,
    /// Data directory to create. If it exists, it must be empty
    #[arg(long, env = "TIDEMILL_DATA_DIR", default_value = "tidemill-data", value_name = "DIR")]
    data_dir: PathBuf,
    /// Node ID of this broker in the new cluster, starting at 0
    #[arg(long, env = "TIDEMILL_NODE_ID", default_value_t = 0, value_name = "N")]
    node_id: u32,
    /// Number of brokers in the new cluster [default: the initial size of the old cluster]
    #[arg(long, env = "TIDEMILL_CLUSTER_SIZE", value_name = "N")]
    cluster_size: Option<u32>,
    /// Number of replicas of each partition of the default topic. Other topics keep their replication factors
    /// [default: unchanged, if there are enough brokers]
    #[arg(long, env = "TIDEMILL_REPLICATION_FACTOR", value_name = "N")]
    replication_factor: Option<u32>,
    /// Name of the new cluster [default: the name of the old cluster]
    #[arg(long, env = "TIDEMILL_CLUSTER_NAME", value_name = "NAME")]
    cluster_name: Option<String>,
    /// Document store of the new cluster. Documents that it already contains are kept
    /// [default: in the data directory of a single broker]
    #[arg(long, env = "TIDEMILL_DOCUMENT_STORE", value_name = "URL")]
    document_store: Option<Location>,
    /// Number that distinguishes clusters restored to the same state, starting at 1. Use the same number for all brokers of
    /// one cluster [default: the first copy for which this node ID has not been restored yet]
    ///
    /// To replace a disk in a cluster that has already run, do not restore. Start the broker with an empty directory instead.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    copy: Option<u32>,
    /// Restore each broker only once under this name, for a command that runs before every start
    ///
    /// The command then succeeds without a change if the data directory is in use, or if the store has a record of this name and
    /// node ID. A broker that later loses its disk therefore gets the cluster's current data instead of the backup.
    #[arg(long, value_name = "NAME", value_parser = restore_name)]
    once: Option<String>,
    /// Restore all partitions to one broker for a test, as a copy that uses no peers, sinks, connectors or external stores
    #[arg(long, conflicts_with_all = ["copy", "once"])]
    isolated: bool,
    /// Whether the original cluster has stopped for good. Otherwise, connectors and sinks are paused until
    /// `tidemill cluster replace-original` [default: ask on a terminal, else false]
    #[arg(long, env = "TIDEMILL_REPLACE_ORIGINAL", value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    replace_original: Option<bool>,
}

fn restore_name(text: &str) -> Result<String, &'static str> {
    let is_valid =
        (1..=100).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    is_valid.then(|| text.to_owned()).ok_or("use up to 100 letters, digits and hyphens")
}

impl Place {
    fn settings(&self) -> Result<StoreSettings, CliError> {
        let missing = || CliError::other("no backup store is specified; use --backup-store URL");
        let location = self.backup_store.clone().ok_or_else(missing)?;
        Ok(StoreSettings { location, key_file: self.backup_key_file.clone() })
    }
}

fn time(ms: Option<i64>) -> String {
    ms.map_or_else(|| "-".to_owned(), |ms| time_text(ms / 1000 * 1000))
}

/// Lists the backups without reading their manifests.
fn unchecked(connection: &Connection) -> Result<Vec<Overview>, CliError> {
    Ok(connection.get_json::<BackupList>("/backups?unchecked=true")?.backups)
}

fn create(arguments: &Create) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let id = match arguments.id {
        Some(id) => id,
        None => next_id(unchecked(connection)?.iter().map(|it| it.id.get()))?,
    };
    let start =
        || connection.post_body::<Message>("/actuator/backups", &BackupRequest { backup_id: json!(id) });
    let mut started = start();
    for _ in 0..BUSY_RETRY_COUNT {
        let is_busy = |it: &&CliError| {
            matches!(it, CliError::Answered { status: 409, .. }) && it.has_reason(Reason::Unavailable)
        };
        let Some(error) = started.as_ref().err().filter(is_busy) else { break };
        output::note(&format!("waiting, because {}", output::escaped(&error.to_string())));
        started = start();
    }
    started?;
    loop {
        let status: BackupStatus = connection.get_json(&format!("/actuator/backups/{id}"))?;
        match status.state.as_str() {
            "IN_PROGRESS" => std::thread::sleep(POLL_INTERVAL),
            "COMPLETED" => break,
            _ => {
                let reason = status
                    .failure_reason
                    .as_deref()
                    .unwrap_or("the broker that was taking it is unavailable");
                return Err(CliError::Other(format!("backup {id} failed: {reason}")));
            }
        }
    }
    let made = unchecked(connection)?.into_iter().find(|backup| backup.id == id);
    let made =
        made.ok_or_else(|| CliError::Other(format!("backup {id} was deleted before the command finished")))?;
    let (all, sent) = (made.bytes, made.sent_bytes);
    let text = format!("backup {id} is complete: {all} bytes of data, {sent} bytes uploaded");
    output::text_or_json(&text, json!(made));
    Ok(())
}

/// The time as a number, or the one above the newest backup where that has been taken within the same second.
fn next_id(ids: impl Iterator<Item = u64>) -> Result<BackupId, CliError> {
    let number = id_of_now()?.get().max(ids.max().unwrap_or(0) + 1);
    BackupId::new(number)
        .ok_or_else(|| CliError::other("the newest backup already has the highest possible ID"))
}

fn id_of_now() -> Result<BackupId, CliError> {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_err(CliError::other)?;
    i64::try_from(now.as_millis())
        .ok()
        .and_then(BackupId::of_time)
        .ok_or_else(|| CliError::other("the system clock is invalid"))
}

/// The periods that one backup can restore, epoch ms.
fn spans_of(backup: &Overview) -> Option<Vec<(i64, i64)>> {
    let mut spans = vec![(backup.began_ms?, backup.log_to_ms?)];
    for (first_ms, last_ms) in &backup.unrestorable {
        let (before_ms, after_ms) = (first_ms.saturating_sub(1), last_ms.saturating_add(1));
        let split =
            |(from_ms, to_ms): (i64, i64)| [(from_ms, to_ms.min(before_ms)), (from_ms.max(after_ms), to_ms)];
        spans = spans.into_iter().flat_map(split).filter(|(from_ms, to_ms)| from_ms <= to_ms).collect();
    }
    spans.retain(|(from_ms, to_ms)| from_ms <= to_ms);
    Some(spans)
}

/// The recovery windows, epoch ms. Overlapping periods of several backups are joined.
fn moments(backups: &[Overview]) -> Vec<(i64, i64)> {
    let mut spans: Vec<(i64, i64)> = backups.iter().filter_map(spans_of).flatten().collect();
    spans.sort_unstable();
    let mut joined: Vec<(i64, i64)> = Vec::new();
    for (from_ms, to_ms) in spans {
        match joined.last_mut() {
            Some(last) if from_ms <= last.1 => last.1 = last.1.max(to_ms),
            _ => joined.push((from_ms, to_ms)),
        }
    }
    joined
}

fn show(backups: &[Overview]) {
    if json::is_requested() {
        let span = |(from_ms, to_ms)| json!({"fromMs": from_ms, "toMs": to_ms});
        let moments: Vec<Value> = moments(backups).into_iter().map(span).collect();
        return json::print(json!({"items": backups, "recoveryWindows": moments}));
    }
    let state = |backup: &Overview| match &backup.state {
        State::Failed(reason) => format!("failed: {reason}"),
        state => output::cell(state),
    };
    output::table_of!(backups, |it| "BACKUP": it.id, "STATE": state(it), "STARTED": time(it.began_ms),
        "LOG UP TO": time(it.log_to_ms), "PARTITIONS": it.partitions.len(), "BYTES": it.bytes, "BYTES UPLOADED": it.sent_bytes,
        "CLUSTER ID": it.cluster_id.as_deref().unwrap_or("-"));
    let unchecked = backups.iter().filter(|it| it.state == State::Complete && !it.is_checked).count();
    if unchecked > 0 {
        output::note(&format!(
            "the objects of the {unchecked} oldest backup(s) were not checked; run `tidemill backup verify` before you rely \
             on them"
        ));
    }
    if backups.iter().any(|backup| !backup.unrestorable.is_empty()) {
        output::note(
            "some times cannot be restored, because a clock error has dated log entries in the future, or a topic \
             was deleted before its log was archived",
        );
    }
    for (from_ms, to_ms) in moments(backups) {
        let rounded = (from_ms.div_euclid(1000) * 1000 + 1000, to_ms / 1000 * 1000);
        let (from_ms, to_ms) = if rounded.0 <= rounded.1 { rounded } else { (from_ms, to_ms) };
        let (from, to) = (time_text(from_ms), time_text(to_ms));
        output::note(&format!(
            "`tidemill backup restore --to TIME` can restore any point in time from {from} to {to}"
        ));
    }
}

fn request_backups(place: &Place, connection: &Connection) -> Result<Vec<Overview>, CliError> {
    if place.backup_store.is_none() {
        return Ok(connection.get_json::<BackupList>("/backups")?.backups);
    }
    let store = place.settings()?.open().map_err(CliError::other)?;
    list(&store).map_err(CliError::other)
}

fn list_all(arguments: &List) -> Result<(), CliError> {
    show(&request_backups(&arguments.place, &arguments.connection)?);
    Ok(())
}

fn check(arguments: &Verify) -> Result<(), CliError> {
    let verified = verify_backup(arguments.place.settings()?, arguments.id, &Progress::default())
        .map_err(CliError::other)?;
    let (id, partitions, bytes) = (arguments.id, verified.partition_count, verified.bytes);
    let log = verified.log_to_ms.map_or_else(String::new, |ms| format!(", log up to {}", time_text(ms)));
    let data = json!({"id": id, "partitions": partitions, "bytes": bytes, "logToMs": verified.log_to_ms});
    output::text_or_json(
        &format!("backup {id} is valid: {partitions} partition(s), {bytes} bytes{log}"),
        data,
    );
    Ok(())
}

fn restore(arguments: &RestoreArguments) -> Result<(), CliError> {
    let wanted = match (arguments.to, arguments.id) {
        (Some(To::Time(ms)), id) => RestoreTarget::Time(ms, id),
        (Some(To::Latest), None) => RestoreTarget::Latest,
        (Some(To::Latest), Some(id)) => RestoreTarget::LatestOf(id),
        (None, Some(id)) => RestoreTarget::Backup(id),
        (None, None) => return Err(CliError::other("specify a backup ID or --to TIME")),
    };
    let mut restore = Restore {
        store: arguments.place.settings()?,
        wanted,
        copy: arguments.copy,
        once: arguments.once.clone(),
        data_dir: arguments.data_dir.clone(),
        node_id: BrokerId(arguments.node_id),
        cluster_size: arguments.cluster_size.filter(|_| !arguments.isolated),
        replication_factor: arguments.replication_factor.filter(|_| !arguments.isolated),
        cluster_name: arguments.cluster_name.clone(),
        document_store: arguments.document_store.clone().filter(|_| !arguments.isolated),
        is_isolated: arguments.isolated,
        replaces_original: false,
    };
    if restore.is_done().map_err(CliError::other)? {
        let text = "nothing was restored, because the data directory is in use or this broker has been restored before";
        output::text_or_json(text, json!({"nodeId": arguments.node_id, "skipped": true}));
        return Ok(());
    }
    let question = "Has the original cluster stopped for good, so that this one may call its services and write to its sinks?";
    let ask = || std::io::stdin().is_terminal() && crate::confirmation::is_agreed(question);
    restore.replaces_original = !arguments.isolated && arguments.replace_original.unwrap_or_else(ask);
    let restored = restore.run(&Progress::default()).map_err(CliError::other)?;
    if !restore.replaces_original && !arguments.isolated {
        output::note(&format!("warning: {}", tidemill_cluster::COPY_NOTICE));
    }
    restored.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
    let (identity, brokers) = (&restored.identity, &restored.brokers);
    if !brokers.contains(&identity.node_id) {
        output::note(&format!(
            "warning: broker {} was not a member of the cluster at the restored time, so it gets no data; restore and \
             start the brokers {brokers:?}, and then add this one with `tidemill cluster change --add` if you need it",
            identity.node_id
        ));
    }
    for topic in restored
        .topics
        .iter()
        .filter(|it| it.replication_factor < identity.replication_factor && !identity.isolated)
    {
        let subject = match topic.extends {
            Some(_) => format!("partitions added to topic {} keep their", topic.name),
            None => format!("topic {} keeps its", topic.name),
        };
        output::note(&format!(
            "warning: {subject} replication factor of {}; the factor of {} applies only to the initial partitions of the \
             default topic",
            topic.replication_factor, identity.replication_factor
        ));
    }
    if json::is_requested() {
        let topics = restored.topics.iter().filter(|topic| topic.extends.is_none());
        let topics: Vec<Value> = topics
            .map(|topic| json!({"name": topic.name, "replicationFactor": topic.replication_factor}))
            .collect();
        let data = json!({
            "id": restored.backup, "timeMs": restored.time_ms, "copy": restored.copy,
            "nodeId": identity.node_id, "clusterSize": identity.cluster_size, "brokers": brokers,
            "replicationFactor": identity.replication_factor, "partitions": identity.partitions,
            "withData": restored.with_data, "withoutData": restored.without_data, "topics": topics,
            "replacesOriginal": restore.replaces_original,
            "documents": restored.documents.as_ref().map_or(0, |(count, _)| *count),
        });
        json::print(data);
        return Ok(());
    }
    let (with, without) = (restored.with_data.len(), restored.without_data.len());
    output::line(&format!(
        "{} is ready for broker {}: {with} partition(s) with data",
        arguments.data_dir.display(),
        identity.node_id
    ));
    let backup = restored.backup;
    match restored.time_ms {
        Some(ms) => output::line(&format!(
            "restored the state at {} from backup {backup} and its archived log",
            time_text(ms)
        )),
        None => output::line(&format!("restored the state of backup {backup}")),
    }
    if let Some((count, store)) = &restored.documents {
        output::line(&format!("restored {count} document(s) to {store}"));
    }
    if brokers.len() > 1 {
        output::line(&format!(
            "{without} partition(s) will be replicated from other brokers; restore all {} brokers {brokers:?} to the \
             same point in time, then start them (this is copy {})",
            brokers.len(),
            restored.copy
        ));
    }
    Ok(())
}

fn is_only_backup(backups: &[Overview], id: BackupId) -> bool {
    let complete = || backups.iter().filter(|backup| backup.state == State::Complete);
    let found = complete().find(|backup| backup.id == id);
    found.is_some_and(|found| complete().filter(|backup| backup.cluster_id == found.cluster_id).count() == 1)
}

fn remove(arguments: &Delete) -> Result<(), CliError> {
    let id = arguments.id;
    let store = match arguments.place.backup_store {
        Some(_) => Some(arguments.place.settings()?.open().map_err(CliError::other)?),
        None => None,
    };
    // A caller may be allowed to delete backups, but not to list them.
    let listed = match (&store, arguments.yes) {
        (Some(_), _) => None,
        (None, true) => unchecked(&arguments.connection).ok(),
        (None, false) => arguments.connection.get_json::<BackupList>("/backups").ok().map(|it| it.backups),
    };
    let missing = || Err(CliError::Coded(tonic::Code::NotFound, format!("there is no backup {id}")));
    if listed.as_ref().is_some_and(|all| all.iter().all(|it| it.id != id)) {
        return missing();
    }
    let may_be_only = match &store {
        _ if arguments.yes => false,
        Some(store) => tidemill_backup::is_only_backup(store, id).map_err(CliError::other)?,
        None => listed.as_deref().is_none_or(|all| is_only_backup(all, id)),
    };
    if may_be_only {
        let is = if store.is_none() && listed.is_none() { "may be" } else { "is" };
        crate::confirmation::confirm_deletion(&format!(
            "backup {id}, which {is} the only complete backup of its cluster, and its archived log"
        ))?;
    }
    if let Some(store) = store {
        let who = format!("`tidemill backup delete` (process {})", std::process::id());
        if !delete(&store, id, &who).map_err(CliError::other)? {
            return missing();
        }
    } else {
        arguments.connection.delete(&format!("/actuator/backups/{id}"))?;
    }
    match json::is_requested() {
        true => json::print(json!({"id": id})),
        false => output::note(&format!("deleted backup {id}")),
    }
    Ok(())
}

fn write_key(path: &Path) -> Result<(), CliError> {
    let text = Key::generate().map_err(CliError::other)?;
    let failed = |error: std::io::Error| CliError::Other(format!("{}: {error}", path.display()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
    output::result(
        json!({"file": path.to_string_lossy()}),
        &format!("wrote a new key to {}", path.display()),
    );
    output::note("store a copy of the key in a safe place; the backups cannot be read without it");
    Ok(())
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    tidemill_broker::start::keep_files_private();
    match verb {
        Verb::Create(arguments) => create(arguments),
        Verb::List(arguments) => list_all(arguments),
        Verb::Verify(arguments) => check(arguments),
        Verb::Restore(arguments) => restore(arguments),
        Verb::Delete(arguments) => remove(arguments),
        Verb::NewKey { file } => write_key(file),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(id: u64, state: &str, cluster: &str) -> Overview {
        let json = json!({"id": id, "state": state, "clusterId": cluster, "version": "", "clusterName": "", "partitions": [],
            "bytes": 0, "sentBytes": 0});
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn two_backups_of_one_second_have_two_numbers() {
        let next = |newest: u64| next_id([5, newest].into_iter()).map(BackupId::get);
        let now = next(7).unwrap();
        assert!(now > 20_260_000_000_000, "{now}");
        assert_eq!(next(now + 1_000_000_000).unwrap(), now + 1_000_000_001);
        assert!(next(i64::MAX as u64).is_err());
    }

    #[test]
    fn the_times_of_a_clock_error_are_not_offered() {
        let from = |began_ms| Overview {
            began_ms: Some(began_ms),
            log_to_ms: Some(90),
            ..backup(1, "complete", "a")
        };
        let backups = [Overview { unrestorable: vec![(30, 49)], ..from(10) }, from(9000)];
        assert_eq!(moments(&backups), [(10, 29), (50, 90)]);
    }

    #[test]
    fn only_complete_backups_of_the_same_cluster_replace_a_backup() {
        let backups = [
            backup(1, "complete", "a"),
            backup(2, "unfinished", "a"),
            backup(3, "complete", "b"),
            backup(4, "complete", "b"),
        ];
        let only = (1..=5).filter(|id| is_only_backup(&backups, BackupId::new(*id).unwrap()));
        assert_eq!(Vec::from_iter(only), [1]);
    }
}
