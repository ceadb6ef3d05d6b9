//! The committed records of the log.
//!
//! ```text
//!   GET /records?partition=1&from=P&wait_ms=2000&topic=NAME&key_text=true
//!       JSON lines as exporters write them, from position P, or from the first retained record
//!       With replay=true, only the records that `tidemill replay` needs, and with type=T only those of one value type
//!   GET /records/tail?type=T&intent=I&process=ID&instance=KEY&after=CURSOR&wait_ms=2000&topic=NAME
//!       the newest few dozen records that match, and how many more there were since the cursor
//! ```

use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

use axum::extract::State;
use tidemill_analysis::replay::is_needed;
use tidemill_cluster::DEFAULT_TOPIC;
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::{excerpt, unreadable};
use tidemill_dispatch::topics;
use tidemill_record::print::print_record_keys;
use tidemill_record::{KeyForm, RecordHeader, RecordView, ValueType};
use tokio::time::{sleep, timeout};

use super::masking;
use super::topics::check_partition;
use crate::blocking::Work;
use crate::extract::Caller;
use crate::state::AppState;
use crate::{HttpResponse, HttpResult, QueryParams, RecordError, Routes, visibility};

const WAIT_MAX: Duration = Duration::from_secs(30);
/// A response for a replay ends above this size.
const REPLAY_BATCH_BYTES: usize = 4 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Reads committed records.
pub trait RecordSource: Send + Sync {
    /// Appends records as JSON lines: at most a few hundred, and always all of one processing step. It may block on the
    /// disk, but does not wait for new records.
    ///
    /// # Errors
    /// A message for the client.
    fn read(&self, request: &RecordRequest, lines: &mut String) -> Result<(), RecordError>;

    /// Passes the records from the entry with the position `from` on to `take`, until it breaks. It blocks on the disk.
    ///
    /// # Errors
    /// A message for the client.
    fn scan(
        &self,
        partition_id: PartitionId,
        _from: i64,
        _take: &mut dyn FnMut(&RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), RecordError> {
        Err(RecordError::NoReplica(format!("this broker has no replica of partition {partition_id}")))
    }

    /// The newest records as JSON: `records`, the number that were skipped, and the next cursor. It may block for a few
    /// milliseconds, however much was written.
    ///
    /// # Errors
    /// A message for the client.
    fn tail(&self, request: &TailRequest) -> Result<String, RecordError>;

    /// A number that grows when a partition has new records. It does not block.
    fn mark(&self, partition_id: PartitionId) -> u64;
}

/// Selects records of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordRequest {
    /// The partition.
    pub partition_id: PartitionId,
    /// The first position.
    pub from: i64,
    /// The format of keys.
    pub keys: KeyForm,
}

/// A reader's position in one partition's log. A cursor is a list of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TailPosition {
    /// The partition.
    pub partition: PartitionId,
    /// The index of the next entry.
    pub next_index: u64,
    /// The position of that entry's first record.
    pub next_position: i64,
}

impl TailPosition {
    fn parse(text: &str) -> Option<Self> {
        let [partition, index, position] = text.split(':').collect::<Vec<_>>()[..] else { return None };
        let (index, next_position): (i64, i64) = (index.parse().ok()?, position.parse().ok()?);
        let partition =
            PartitionId::new(partition.parse().ok()?).filter(|_| index > 0 && next_position >= 0)?;
        Some(Self { partition, next_index: index.unsigned_abs(), next_position })
    }
}

impl std::fmt::Display for TailPosition {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}:{}", self.partition, self.next_index, self.next_position)
    }
}

/// Selects the newest records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TailRequest {
    /// The partitions to read.
    pub partitions: Vec<PartitionId>,
    /// The cursor. A partition without a position returns some of its latest records.
    pub positions: Vec<TailPosition>,
    /// Only records of this type.
    pub value_type: Option<ValueType>,
    /// Only records with this intent.
    pub intent: Option<String>,
    /// Only records of the process with this id.
    pub process: Option<String>,
    /// Only records of this process instance.
    pub instance: Option<i64>,
}

pub(super) fn routes(routes: &mut Routes) {
    routes
        .add("GET /records", Full(ProcessRead), records, "Read the records of a partition")
        .query(&["partition", "from", "wait_ms", "topic", "key_text", "replay", "type"])
        .returns_text("application/x-ndjson")
        .long_lived();
    routes
        .add("GET /records/tail", Full(ProcessRead), tail, "Read the newest records")
        .query(&["type", "intent", "process", "instance", "after", "wait_ms", "topic"])
        .returns::<tidemill_api::operations::RecordTail>()
        .long_lived();
}

fn wait_time(query: &QueryParams) -> Result<Duration, HttpResponse> {
    Ok(Duration::from_millis(query.number("wait_ms")?.unwrap_or(0)).min(WAIT_MAX))
}

fn value_type_of(query: &QueryParams) -> Result<Option<ValueType>, HttpResponse> {
    let invalid = |name| bad_request(format!("'{}' is not a valid record value type", excerpt(name)));
    query.text("type").map(|name| ValueType::from_name(name).ok_or_else(|| invalid(name))).transpose()
}

fn bad_request(text: impl std::fmt::Display) -> HttpResponse {
    HttpResponse::error(400, text)
}

async fn records(State(state): AppState, Caller(principal): Caller, query: QueryParams) -> HttpResult {
    let (wait, partition_id) = (wait_time(&query)?, query.number("partition")?.unwrap_or(1));
    let keys =
        if query.text("key_text") == Some("true") { KeyForm::NumbersAndTexts } else { KeyForm::Numbers };
    let from = query.number("from")?.unwrap_or(0);
    let partition_id =
        check_partition(&principal, query.text("topic").unwrap_or(DEFAULT_TOPIC), partition_id)?;
    let (request, is_for_replay) =
        (RecordRequest { partition_id, from, keys }, query.text("replay") == Some("true"));
    let only_type = if is_for_replay { value_type_of(&query)? } else { None };
    let (source, mut deadline) = (&state.backends.records, pin!(sleep(wait)));
    loop {
        let (mark, reader, mut lines) = (source.mark(partition_id), source.clone(), String::new());
        let settings = state.history_settings().await?;
        let read = move || {
            let read = if is_for_replay {
                read_for_replay(&*reader, &request, only_type, &mut lines)
            } else {
                reader.read(&request, &mut lines)
            };
            read.map(|()| masking::record_lines(&settings, lines))
        };
        let lines =
            state.helpers.run(Work::Records, read).await?.map_err(bad_request)?.map_err(unreadable)?;
        if !lines.is_empty() || wait.is_zero() || deadline.is_elapsed() {
            let body = visibility::filter_record_lines(&principal, lines);
            return Ok(HttpResponse::ok("application/x-ndjson", body));
        }
        // A waiting request holds no helper thread.
        tokio::select! {
            () = poll_while(|| source.mark(partition_id) == mark) => {}
            () = &mut deadline => {}
        }
    }
}

fn read_for_replay(
    source: &dyn RecordSource,
    request: &RecordRequest,
    only_type: Option<ValueType>,
    lines: &mut String,
) -> Result<(), RecordError> {
    let mut printed = Ok(());
    source.scan(request.partition_id, request.from, &mut |record| {
        let RecordHeader { position, record_type, value_type, intent, .. } = record.header;
        if position >= request.from
            && only_type.is_none_or(|it| it == value_type)
            && is_needed(record_type, value_type, intent)
        {
            printed = print_record_keys(request.partition_id, record, request.keys, lines)
                .map(|()| lines.push('\n'));
        }
        if printed.is_ok() && lines.len() < REPLAY_BATCH_BYTES {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    printed.map_err(|error| RecordError::Unreadable(error.to_string()))
}

async fn tail(State(state): AppState, Caller(principal): Caller, query: QueryParams) -> HttpResult {
    let cursor = query.text("after").unwrap_or_default().split_terminator(',').map(TailPosition::parse);
    let request = TailRequest {
        value_type: value_type_of(&query)?,
        positions: cursor
            .collect::<Option<_>>()
            .ok_or_else(|| bad_request("'after' must be a cursor from a previous response"))?,
        intent: query.text("intent").map(str::to_owned),
        process: query.text("process").map(str::to_owned),
        instance: query.number("instance")?,
        partitions: topics::partitions(&principal, query.text("topic"))?,
    };
    let source = state.backends.records.clone();
    let is_current = |position: &TailPosition| source.mark(position.partition) < position.next_index;
    let has_nothing_new = || !request.positions.is_empty() && request.positions.iter().all(is_current);
    let _ = timeout(wait_time(&query)?, poll_while(has_nothing_new)).await;
    let settings = state.history_settings().await?;
    let read = move || source.tail(&request).map(|json| masking::record_tail(&settings, json));
    let json = state.helpers.run(Work::Records, read).await?.map_err(bad_request)?.map_err(unreadable)?;
    Ok(HttpResponse::raw_json(visibility::filter_record_tail(&principal, json)))
}

async fn poll_while(condition: impl Fn() -> bool) {
    while condition() {
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        assert_eq!(TailPosition::parse("3:9:80").unwrap().to_string(), "3:9:80");
        for text in ["", "1:7", "1:0:5", "1:7:-1", "-1:7:5", "1:7:5:2"] {
            assert_eq!(TailPosition::parse(text), None, "{text}");
        }
    }
}
