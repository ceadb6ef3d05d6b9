//! Exports one partition: follows the log, executes erasures, and copies finished instances from the history.
//!
//! Instances are read only after the history has passed the sink's place in the log. The history has then executed the
//! same erasures, so an erased instance is never exported afterwards.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemill_core::limits::POSITION_JUMP_UNIT;
use tidemill_history::History;
use tidemill_history::external::{Chunk, EndedReader, POSITION};
use tidemill_journal::JournalHandle;
use tidemill_record::value::{
    DecisionEvaluationValue, HistoryDeletionValue, ProcessInstanceValue, Value as _, is_recovery,
};
use tidemill_record::{
    BpmnElementType, DEFAULT_TENANT, HistoryDeletionIntent, HistoryDeletionType, Malformed,
    ProcessInstanceIntent, RawRecord, RecordView, ValueType,
};
use tidemill_sinks::{Batch, Failure, SinkPosition, SinkState, oldest_position, read_batch};

use super::Postgres;
use super::connection::Error;
use super::loader::{DayBounds, Loader, day_of, integers, rows_as_json};
use super::schema::{DECISIONS, INSTANCES, SCHEMA};
use super::store::{Position, Store, array};
use crate::definition::Start;
use crate::exporter::{Context, EXPORTED_POSITION, Exporter, HISTORY};
use crate::limits::REQUEST_TIMEOUT;
use crate::rejections::WriteError;

/// A transaction is written when it has this many rows, or this many bytes of text.
const TRANSACTION_ROWS: usize = 50_000;
const TRANSACTION_BYTES: usize = 8 << 20;
/// The number of finished instances and erasures that may wait for the next flush.
const PENDING_COUNT_MAX: usize = 50_000;
/// The time between two attempts to drop expired days.
const RETENTION_INTERVAL: Duration = Duration::from_secs(60);

/// The start of the export. It is saved with the checkpoint, in case the database loses its position.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Origin {
    position: i64,
    time_ms: i64,
}

/// The work that the records since the last flush have caused.
#[derive(Default)]
struct Pending {
    /// The key and the time of each finished instance and standalone evaluation, by position.
    ended: BTreeMap<i64, (i64, i64)>,
    erasures: Vec<(HistoryDeletionType, i64)>,
    /// The position of the last purge.
    purge: Option<i64>,
    /// Whether instances may have finished in records that this exporter has not seen.
    is_backfill: bool,
}

/// The exporter. It connects when it gets the first records, because they determine where `from = "now"` starts.
pub struct Export {
    target: Postgres,
    context: Option<Context>,
    session: Option<Session>,
}

impl Export {
    pub fn new(target: Postgres, context: Context) -> Self {
        Self { target, context: Some(context), session: None }
    }
}

impl Exporter for Export {
    fn export(&mut self, batch: &Batch) -> Result<(), Failure> {
        let first = batch.records().next().transpose().map_err(Failure::of)?.map(|record| record.header);
        let starts_with_recovery = first.is_some_and(|header| is_recovery(header.value_type, header.intent));
        let first = Origin {
            position: first.map_or(batch.position().next_position, |header| header.position),
            time_ms: first.map_or_else(|| self.target.clock.wall().ms(), |header| header.timestamp),
        };
        if let Some(context) = self.context.take() {
            self.session = Some(Session::open(self.target.clone(), context, first)?);
        }
        let session = self.session.as_mut().expect("an exporter is dropped after an error");
        // A recovery skips positions, but no records.
        if (first.position - session.next_record) % POSITION_JUMP_UNIT != 0 || !starts_with_recovery {
            session.replay_until(first.position)?;
        }
        session.take(batch)
    }

    fn flush(&mut self, _place: SinkPosition) -> Result<Value, Failure> {
        let session = self.session.as_mut().expect("records are delivered before a flush");
        session.flush()?;
        let mut state = serde_json::to_value(session.origin).map_err(Failure::of)?;
        state[EXPORTED_POSITION] = session.exported().into();
        Ok(state)
    }
}

/// Checks that a stored position belongs to this log, and not to another cluster or to the time before a restore.
fn is_on_log(stored: &Position, journal: &JournalHandle, stream_id: i64) -> bool {
    let SinkPosition { index, chain, .. } = stored.place;
    let mut reader = journal.reader();
    let entry =
        reader.seek_index(index.max(1)).ok().and_then(|()| Some(reader.next().ok()??.header.checksum));
    match entry.zip(chain) {
        Some((checksum, chain)) => checksum == chain,
        None => index == 0 || stored.stream_id == stream_id,
    }
}

struct Session {
    target: Postgres,
    context: Context,
    history: History,
    journal: JournalHandle,
    store: Store,
    origin: Origin,
    /// The end of the last batch that was taken.
    place: SinkPosition,
    /// The position of the next record to take. It is ahead of `place` directly after a gap.
    next_record: i64,
    /// The value for the next commit. See [`Position::complete_since_ms`].
    complete_since_ms: i64,
    pending: Pending,
    /// The large instances in the history that need no export any more.
    large: HashSet<i64>,
    /// The time of the last record.
    last_ms: i64,
    retention_due_ns: u64,
}

impl Session {
    fn open(target: Postgres, context: Context, first: Origin) -> Result<Self, Failure> {
        let Context { partition, term, stream_id, .. } = context;
        let history = context.history.clone().expect("the sink starts only with a history");
        let journal =
            context.sinks.journal(partition).ok_or_else(|| Failure::from("the partition has moved"))?;
        let new_origin = if context.from == Start::Now { first } else { Origin::default() };
        let origin = serde_json::from_value(context.state.clone()).unwrap_or(new_origin);
        let mut is_new = false;
        let claim = |stored: Option<Position>| match stored {
            None => {
                is_new = true;
                let (next_position, complete_since_ms) = (Some(origin.position), origin.time_ms);
                Ok(Position { stream_id, term, next_position, place: context.place, complete_since_ms })
            }
            Some(stored @ Position { next_position: None, .. }) => {
                Ok(Position { stream_id, term, place: context.place, ..stored })
            }
            Some(stored) if stored.stream_id == stream_id && stored.term > term => {
                Err(Failure::from("a newer leader has taken over the export of this partition"))
            }
            Some(stored) if stored.term > term || !is_on_log(&stored, &journal, stream_id) => {
                Err(Failure::from(format!(
                    "the schema {schema} has data from another cluster, from before a restore, or from a sink that was removed; \
                 use another schema, or request a resync with: UPDATE {schema}.positions SET next_position = NULL",
                    schema = target.server.schema()
                )))
            }
            Some(stored) => Ok(Position { stream_id, term, ..stored }),
        };
        let store = Store::open(&target.server, partition, claim)?;
        let Position { place, next_position, complete_since_ms, .. } = store.position;
        let next_record = if is_new { first.position } else { place.next_position };
        let is_backfill = next_position.is_none_or(|position| position < next_record);
        Ok(Self {
            target,
            context,
            history,
            journal,
            store,
            origin,
            place,
            next_record,
            complete_since_ms,
            pending: Pending { is_backfill, ..Pending::default() },
            large: HashSet::new(),
            last_ms: first.time_ms,
            retention_due_ns: 0,
        })
    }

    /// Reads the records that the database has missed, because it has lost transactions or the sink has skipped records.
    fn replay_until(&mut self, position: i64) -> Result<(), Failure> {
        while self.next_record < position {
            if let Some(batch) = read_batch(&self.journal, self.place, None) {
                self.take(&batch)?;
                continue;
            }
            let (oldest, first) = (oldest_position(&self.journal), self.next_record);
            if (first + 1..position).contains(&oldest.next_position) {
                (self.place, self.next_record) = (oldest, oldest.next_position);
            } else {
                self.next_record = position;
            }
            self.pending.is_backfill = true;
            let (partition, last) = (self.context.partition, self.next_record - 1);
            let gap = json!({"partitionId": partition, "firstPosition": first, "lastPosition": last});
            let reason = "the log no longer has these records; deletion requests among them must be repeated";
            self.context.dead_letters.add(&gap.to_string(), reason)?;
        }
        Ok(())
    }

    fn take(&mut self, batch: &Batch) -> Result<(), Failure> {
        let ends = [ProcessInstanceIntent::ElementCompleted, ProcessInstanceIntent::ElementTerminated];
        let is_wanted = |record: RawRecord<'_>| match record.value_type() {
            _ if !record.is_event() => false,
            Some(ValueType::ProcessInstance) => ends.iter().any(|intent| record.intent() == (*intent).into()),
            Some(ValueType::HistoryDeletion) => record.intent() == HistoryDeletionIntent::Deleted.into(),
            other => matches!(other, Some(ValueType::DecisionEvaluation | ValueType::Purge)),
        };
        for record in batch.records_where(is_wanted) {
            let record = record.map_err(Failure::of)?;
            if record.header.position >= self.next_record {
                self.note(&record).map_err(Failure::of)?;
            }
        }
        if batch.position().index > self.place.index {
            self.place = batch.position();
            self.next_record = self.next_record.max(self.place.next_position);
            self.last_ms = batch.last_timestamp().unwrap_or(self.last_ms);
        }
        if self.pending.ended.len() + self.pending.erasures.len() >= PENDING_COUNT_MAX {
            self.flush()
        } else {
            Ok(())
        }
    }

    fn note(&mut self, record: &RecordView<'_>) -> Result<(), Malformed> {
        let header = &record.header;
        let has_ended = match header.value_type {
            ValueType::ProcessInstance => {
                ProcessInstanceValue::take(record.body)?.bpmn_element_type == BpmnElementType::Process
            }
            ValueType::DecisionEvaluation => {
                let value = DecisionEvaluationValue::take(record.body)?;
                value.process_instance_key <= 0 && value.evaluated_decisions.iter().next().is_some()
            }
            ValueType::HistoryDeletion => {
                let value = HistoryDeletionValue::take(record.body)?;
                self.pending.erasures.push((value.resource_type, value.resource_key));
                false
            }
            _ => {
                self.pending = Pending {
                    purge: Some(header.position),
                    is_backfill: self.pending.is_backfill,
                    ..Pending::default()
                };
                false
            }
        };
        if has_ended && self.context.filter.matches(record) {
            self.pending.ended.insert(header.position, (header.key, header.timestamp));
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let mut pending = std::mem::take(&mut self.pending);
        self.erase(&pending)?;
        if pending.is_backfill || !pending.ended.is_empty() {
            self.wait_for_history()?;
            let reader = self.history.ended(self.context.partition)?;
            self.copy_ended(&reader, &mut pending)?;
        }
        if self.store.position.place != self.place || self.exported() < self.place.next_position {
            self.advance(self.place.next_position)?;
        }
        self.apply_retention()
    }

    fn exported(&self) -> i64 {
        self.store.position.next_position.unwrap_or(0)
    }

    fn position(&self, next_position: i64) -> Position {
        let (next_position, complete_since_ms) =
            (Some(next_position.max(self.exported())), self.complete_since_ms);
        Position { next_position, place: self.place, complete_since_ms, ..self.store.position }
    }

    /// Commits a position without any rows.
    fn advance(&mut self, next_position: i64) -> Result<(), Error> {
        self.store.begin()?;
        self.store.commit(self.position(next_position), DayBounds::new())
    }

    /// Erasures are executed before the place after them is committed, so they are repeated after a failure.
    fn erase(&mut self, pending: &Pending) -> Result<(), Error> {
        if let Some(position) = pending.purge {
            self.store.erase_instances(&format!("end_position < {position}"))?;
            self.store.erase_decisions(&format!("end_position < {position}"))?;
            self.complete_since_ms = if position < self.origin.position { self.origin.time_ms } else { 0 };
            self.large.clear();
        }
        let keys = |kind| {
            let keys: Vec<i64> =
                pending.erasures.iter().filter(|(of, _)| *of == kind).map(|(_, key)| *key).collect();
            (!keys.is_empty()).then(|| array(keys))
        };
        if let Some(keys) = keys(HistoryDeletionType::ProcessInstance) {
            self.store.erase_instances(&format!("key = ANY({keys})"))?;
        }
        if let Some(keys) = keys(HistoryDeletionType::DecisionInstance) {
            self.store.erase_decisions(&format!("evaluation_key = ANY({keys})"))?;
        }
        if let Some(keys) = keys(HistoryDeletionType::Resource) {
            self.store.erase_instances(&format!("process_definition_key = ANY({keys})"))?;
            self.store.erase_decisions(&format!("decision_requirements_key = ANY({keys})"))?;
        }
        Ok(())
    }

    /// The state of a sink on this partition, and its next position.
    fn status(&self, name: &str) -> Option<(SinkState, i64)> {
        let mut statuses = self.context.sinks.list().into_iter();
        let status = statuses.find(|it| it.sink == name && it.partition == self.context.partition)?;
        Some((status.state, status.next_position))
    }

    fn wait_for_history(&self) -> Result<(), Failure> {
        const STEP: Duration = Duration::from_millis(250);
        for _ in 0..REQUEST_TIMEOUT.as_millis() / STEP.as_millis() {
            match self.status(HISTORY) {
                Some((_, position)) if position >= self.place.next_position => return Ok(()),
                Some((SinkState::Running, _)) => {
                    drop(self.context.sinks.catch_up(HISTORY, &[self.context.partition], STEP))
                }
                _ => break,
            }
        }
        Err(Failure::from("waiting for the history, which is lagging, paused or failing"))
    }

    fn copy_ended(&mut self, reader: &EndedReader, pending: &mut Pending) -> Result<(), Failure> {
        let retained = reader.retained;
        if self.store.position.next_position.is_none() {
            self.check_tenant()?;
            // A resync replaces everything that the history still has.
            let start =
                retained.first_position.unwrap_or(self.place.next_position).min(self.place.next_position);
            // Large instances have position 0.
            let is_large = format!(
                "end_position = 0 AND started_at >= to_timestamp({} / 1000.0)",
                retained.complete_since_ms
            );
            self.store.erase_instances(&format!("(end_position >= {} OR {is_large})", start.max(1)))?;
            self.store.erase_decisions(&format!("end_position >= {}", start.max(1)))?;
        }
        let start = self.exported();
        if pending.is_backfill {
            let has_expired = start == 0 || start < retained.expired_position;
            let since_ms = if has_expired { retained.complete_since_ms } else { retained.recorded_since_ms };
            self.complete_since_ms = self.complete_since_ms.max(since_ms);
        }
        let large = self.copy_large(reader, start)?;
        pending.ended.retain(|_, (key, _)| !large.contains(key));
        let (mut chunks, mut row_count, mut bytes) = (Vec::new(), 0, 0);
        reader.scan(start..self.place.next_position, &mut |block| {
            let positions =
                [INSTANCES, DECISIONS].into_iter().flat_map(|table| block[table].integers(POSITION));
            let Some(last) = positions.inspect(|position| _ = pending.ended.remove(*position)).max().copied()
            else {
                return Ok(());
            };
            for chunk in self.select(reader, block)? {
                (row_count, bytes) = (row_count + chunk.row_count(), bytes + chunk.text_bytes());
                chunks.push(chunk);
            }
            if row_count >= TRANSACTION_ROWS || bytes >= TRANSACTION_BYTES {
                // Further blocks may have position 0 as well.
                let next_position = if last == 0 { 0 } else { last + 1 };
                let later = pending.ended.split_off(&next_position);
                self.report_missing(reader, std::mem::replace(&mut pending.ended, later))?;
                self.write(reader, &std::mem::take(&mut chunks), next_position)?;
                (row_count, bytes) = (0, 0);
                if !matches!(
                    self.status(&self.context.name),
                    Some((SinkState::Running | SinkState::Failing, _))
                ) {
                    return Err(Failure::from("the export was interrupted"));
                }
            }
            Ok(())
        })?;
        self.report_missing(reader, std::mem::take(&mut pending.ended))?;
        self.write(reader, &chunks, self.place.next_position)
    }

    /// Searches show all rows of a partition to the tenant of its topic, so a resync must not adopt another tenant's rows.
    fn check_tenant(&self) -> Result<(), Failure> {
        let partition = self.context.partition;
        let select = |table| {
            format!("(SELECT 1 FROM {table} WHERE partition_id = {partition} AND tenant_id <> $1 LIMIT 1)")
        };
        let sql = ["process_instances", "decision_instances"].map(select).join(" UNION ALL ");
        if !self.store.connection.query_with(&sql, &[self.tenant()])?.is_empty() {
            return Err(Failure::from(
                "the schema has data of another tenant for this partition; use a new schema",
            ));
        }
        Ok(())
    }

    /// Reports instances that the log has shown to be finished but the history does not have, unless they were erased.
    fn report_missing(
        &mut self,
        reader: &EndedReader,
        mut missing: BTreeMap<i64, (i64, i64)>,
    ) -> Result<(), Failure> {
        let retained = reader.retained;
        missing.retain(|position, (_, time_ms)| {
            let is_lost = *position < retained.expired_position || *time_ms < retained.recorded_since_ms;
            *position >= self.exported() && (is_lost || !reader.has_erased_after(*position))
        });
        let Some(last_ms) = missing.values().map(|(_, time_ms)| *time_ms).max() else { return Ok(()) };
        self.complete_since_ms = self.complete_since_ms.max(last_ms + 1);
        let (first, last) = (missing.keys().next(), missing.keys().next_back());
        let summary = json!({
            "partitionId": self.context.partition,
            "firstPosition": first,
            "lastPosition": last,
            "instances": missing.len(),
        });
        self.context
            .dead_letters
            .add(&summary.to_string(), "the history no longer has the instances that finished here")
    }

    fn is_selected(&self, reader: &EndedReader, definition: i64) -> Result<bool, Failure> {
        let filter = &self.context.filter;
        Ok(!filter.selects_processes() || filter.allows_process(&reader.process(definition)?.id))
    }

    /// Applies the filter to a block, and drops rows without a position that have been exported before.
    fn select(&self, reader: &EndedReader, block: Vec<Chunk>) -> Result<Vec<Chunk>, Failure> {
        let (instances, decisions) = (&block[INSTANCES], &block[DECISIONS]);
        let (mut owners, mut evaluations) = (HashSet::new(), HashSet::new());
        if self.context.filter.selects_processes() {
            let definitions = integers(instances, "definition");
            for definition in definitions.iter().collect::<BTreeSet<_>>() {
                if !self.is_selected(reader, *definition)? {
                    let of_definition =
                        instances.owners().iter().zip(definitions).filter(|(_, it)| *it == definition);
                    owners.extend(of_definition.map(|(key, _)| *key));
                }
            }
            owners.insert(0);
        }
        if [instances, decisions].iter().any(|chunk| chunk.integers(POSITION).first() == Some(&0)) {
            owners.extend(self.store.existing(INSTANCES, instances.owners())?);
            evaluations.extend(self.store.existing(DECISIONS, integers(decisions, "key"))?);
        }
        if owners.is_empty() && evaluations.is_empty() {
            return Ok(block);
        }
        let remaining = |chunk: &Chunk| {
            let (of, keys) = (chunk.owners(), integers(chunk, "key"));
            chunk.filtered(|row| {
                !(owners.contains(&of[row]) || chunk.table == DECISIONS && evaluations.contains(&keys[row]))
            })
        };
        Ok(block.iter().map(remaining).collect())
    }

    fn tenant(&self) -> String {
        Some(self.context.topic.tenant.as_str())
            .filter(|it| !it.is_empty())
            .unwrap_or(DEFAULT_TENANT)
            .to_owned()
    }

    fn prepare_days(&mut self, days: impl IntoIterator<Item = i64>) -> Result<(), Error> {
        let days: BTreeSet<i64> = days.into_iter().collect();
        if self.store.prepare_days(&Vec::from_iter(days))? {
            self.retention_due_ns = 0;
        }
        Ok(())
    }

    fn try_write(&mut self, reader: &EndedReader, chunks: &[Chunk], next_position: i64) -> Result<(), Error> {
        let (tenant, instances) = (self.tenant(), chunks.iter().filter(|chunk| chunk.table == INSTANCES));
        let ended =
            instances.flat_map(|it| it.owners().iter().copied().zip(integers(it, "ended").iter().copied()));
        let mut loader = Loader::new(reader, self.context.partition, &tenant, ended);
        self.prepare_days(chunks.iter().flat_map(|chunk| loader.days(chunk)))?;
        self.store.begin()?;
        for table in 0..SCHEMA.len() {
            loader.load(
                &self.store.connection,
                &Vec::from_iter(chunks.iter().filter(|chunk| chunk.table == table)),
            )?;
        }
        self.store.commit(self.position(next_position), loader.bounds)
    }

    /// Writes instances with the position after them. If the database rejects them, they are halved until the instance
    /// that causes it is found.
    fn write(&mut self, reader: &EndedReader, chunks: &[Chunk], next_position: i64) -> Result<(), Failure> {
        let reason = match self.try_write(reader, chunks, next_position) {
            Err(Error(WriteError::Rejected(reason))) => reason,
            Ok(()) if !chunks.is_empty() => return self.context.dead_letters.streak.set(0),
            result => return Ok(result?),
        };
        self.store.connection.roll_back()?;
        let unit = |chunk: &Chunk, row: usize| (chunk.integers(POSITION)[row], chunk.owners()[row]);
        let units = chunks.iter().flat_map(|chunk| (0..chunk.row_count()).map(move |row| unit(chunk, row)));
        let units = Vec::from_iter(units.collect::<BTreeSet<_>>());
        if units.len() > 1 {
            let middle = units[units.len() / 2];
            let half = |is_first: bool| -> Vec<Chunk> {
                let parts =
                    chunks.iter().map(|chunk| chunk.filtered(|row| (unit(chunk, row) < middle) == is_first));
                parts.filter(|chunk| chunk.row_count() > 0).collect()
            };
            self.write(reader, &half(true), middle.0)?;
            return self.write(reader, &half(false), next_position);
        }
        let Some((position, _)) = units.first() else { return Err(Failure::from(reason)) };
        let times = chunks.iter().flat_map(|chunk| match chunk.table {
            INSTANCES => integers(chunk, "ended"),
            DECISIONS => integers(chunk, "evaluated"),
            _ => &[],
        });
        let rows = rows_as_json(reader, chunks)?;
        let record = json!({"partitionId": self.context.partition, "position": position, "rows": rows});
        self.reject(&record, &reason, times.copied().max().unwrap_or(0), next_position)
    }

    fn reject(
        &mut self,
        record: &Value,
        reason: &str,
        ended_ms: i64,
        next_position: i64,
    ) -> Result<(), Failure> {
        let dead_letters = &self.context.dead_letters;
        dead_letters.streak.set(dead_letters.streak.length() + 1)?;
        dead_letters.add(&record.to_string(), reason)?;
        self.complete_since_ms = self.complete_since_ms.max(ended_ms + 1);
        Ok(self.advance(next_position)?)
    }

    /// Exports the instances that are too large for the archive, each in its own transaction. Returns all their keys.
    fn copy_large(&mut self, reader: &EndedReader, next_position: i64) -> Result<HashSet<i64>, Failure> {
        let mut keys = HashSet::new();
        for [key, definition, ended_ms] in reader.large_instances()? {
            keys.insert(key);
            if self.large.contains(&key)
                || ended_ms < self.origin.time_ms
                || !self.is_selected(reader, definition)?
                || !self.store.existing(INSTANCES, &[key])?.is_empty()
            {
                continue;
            }
            let tenant = self.tenant();
            let mut loader =
                Loader::new(reader, self.context.partition, &tenant, [(key, ended_ms)].into_iter());
            self.prepare_days([day_of(ended_ms)])?;
            self.store.begin()?;
            let mut rejection = None;
            let result = reader.scan_large(key, &mut |chunk| {
                loader.load(&self.store.connection, &[&chunk]).map_err(|error| {
                    if let WriteError::Rejected(reason) = &error.0 {
                        rejection = Some(reason.clone());
                    }
                    error.into()
                })
            });
            if let Some(reason) = rejection {
                self.store.connection.roll_back()?;
                let record = json!({"partitionId": self.context.partition, "processInstanceKey": key});
                self.reject(&record, &reason, ended_ms, next_position)?;
            } else {
                result?;
                self.store.commit(self.position(next_position), loader.bounds)?;
            }
        }
        self.large.clone_from(&keys);
        Ok(keys)
    }

    /// A failure only postpones the retention, because long queries of analysts can block it.
    fn apply_retention(&mut self) -> Result<(), Failure> {
        let now = self.target.clock.now();
        let Some(days) = self.target.retention_days.filter(|_| now.monotonic_ns >= self.retention_due_ns)
        else {
            return Ok(());
        };
        self.retention_due_ns = now.monotonic_ns + RETENTION_INTERVAL.as_nanos() as u64;
        // As in the history, one clock that is ahead does not remove anything.
        let today = day_of(self.last_ms.min(now.wall.ms()));
        if let Err(error) = self.store.drop_days((today - i64::from(days)).max(0)) {
            tracing::warn!(
                sink = self.context.name,
                "cannot drop expired days; retrying later: {}",
                Failure::from(error)
            );
            self.store.connection.roll_back()?;
        }
        Ok(())
    }
}
