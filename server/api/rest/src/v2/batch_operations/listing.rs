//! Searches batch operations and their items in the state of the partitions.

use std::collections::VecDeque;

use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value as Json, json};
use tidemill_api::batches::BatchItem;
use tidemill_api::key::Key;
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::{RequestContext, query_page, topics};
use tidemill_identity::audit::{ActorType, BatchType};
use tidemill_record::partition_of_key;
use tidemill_record::query::ListBatchItems;
use tidemill_search::limits::SEARCH_COUNT_MAX;
use tidemill_search::memory::{self, Collector};
use tidemill_search::schema::{choice, date, key, text};
use tidemill_search::{Entity, Page, Query, Start, Value};

use super::progress::{self, Progress};
use super::selection;
use crate::problem::{ApiResult, Problem};
use crate::state::RestState;
use crate::v2::non_empty;
use crate::v2::search::searched_partitions;

#[rustfmt::skip]
const STATES: &[(i64, &str)] = &[
    (1, "ACTIVE"), (2, "CANCELED"), (3, "COMPLETED"), (4, "CREATED"), (5, "FAILED"), (6, "PARTIALLY_COMPLETED"),
    (7, "SUSPENDED"),
];
const ITEM_STATES: &[(i64, &str)] =
    &[(1, "ACTIVE"), (2, "CANCELED"), (3, "COMPLETED"), (4, "FAILED"), (5, "SKIPPED")];

const OPERATIONS: Entity = Entity::with_fields(&[
    key("batchOperationKey", "batchOperationKey"),
    choice("operationType", "batchOperationType", BatchType::NAMES),
    choice("state", "state", STATES),
    choice("actorType", "actorType", ActorType::NAMES),
    text("actorId", "actorId"),
    date("startDate", "startDate").unfilterable(),
    date("endDate", "endDate").unfilterable(),
]);

const ITEMS: Entity = Entity::with_fields(&[
    key("batchOperationKey", "batchOperationKey"),
    key("itemKey", "itemKey"),
    key("processInstanceKey", "processInstanceKey"),
    choice("state", "state", ITEM_STATES),
    choice("operationType", "operationType", BatchType::NAMES).unsortable(),
    date("processedDate", "processedDate").unfilterable(),
]);

async fn all_operations(context: &RequestContext) -> ApiResult<Vec<Progress>> {
    Progress::all(
        &context.principal,
        &topics::partitions(&context.principal, context.options.topic.as_deref())?,
    )
    .await
}

pub(super) async fn operations(context: &RequestContext, body: &[u8]) -> ApiResult<Page> {
    let query = Query::parse(&OPERATIONS, body)?;
    let all = all_operations(context)
        .await?
        .into_iter()
        .map(|it| (it.operation().batch_operation_key, json!(it.response())));
    Ok(memory::page(&query, all.filter(|(_, item)| memory::holds(&query.filter, item))))
}

/// An operation can have a million items, so they are scanned twice: to count up to a limit, and to fill the page.
pub(super) async fn items(state: &RestState, context: &RequestContext, body: &[u8]) -> ApiResult<Page> {
    let query = Query::parse(&ITEMS, body)?;
    let mut scan = Scan::new(context, &query).await?;
    let (mut counting, mut count) = (scan.clone(), 0);
    while count <= SEARCH_COUNT_MAX
        && let Some(items) = counting.next().await?
    {
        count += items.len() as u64;
    }
    let is_sorted = !query.sort.is_empty();
    if is_sorted && count > SEARCH_COUNT_MAX {
        return Err(Problem::invalid(format!(
            "More than {SEARCH_COUNT_MAX} items match, which is too many to sort; remove the sort or narrow the filter"
        )));
    }
    // Without a sort order, the scan has the order of the page, and it can start at a cursor or stop at one.
    let (after, before) = match &query.page.start {
        Start::After(cursor) if !is_sorted => (Position::parse(&cursor[0]), None),
        Start::Before(cursor) if !is_sorted => (None, Some(&cursor[0])),
        _ => (None, None),
    };
    after.into_iter().for_each(|position| scan.skip_to(position));
    let mut collector = Collector::new(&query);
    while let Some(items) = scan.next().await? {
        let is_past_end =
            before.zip(items.last()).is_some_and(|(end, (position, _))| position.value() >= *end);
        items.iter().for_each(|(position, item)| collector.push(position.value(), item));
        if is_past_end || (!is_sorted && before.is_none() && collector.is_full()) {
            break;
        }
    }
    let mut page = collector.into_page();
    (page.page.total_items, page.page.has_more_total_items) =
        (count.min(SEARCH_COUNT_MAX), count > SEARCH_COUNT_MAX);
    add_roots(state, context, &mut page).await?;
    Ok(page)
}

/// Sets the root instance of each item. Only the history knows it, so it stays `null` if that is unavailable or no longer
/// has the instance.
async fn add_roots(state: &RestState, context: &RequestContext, page: &mut Page) -> ApiResult<()> {
    let parse = |item: &RawValue| serde_json::from_str(item.get()).expect("an item is JSON");
    let items: Vec<Json> = page.items.iter().map(|item| parse(item)).collect();
    let instance = |item: &Json| item["processInstanceKey"].as_str()?.parse().ok().filter(|key| *key > 0);
    let keys: Vec<i64> = items.iter().filter_map(instance).collect();
    let mut partitions = searched_partitions(context, &keys)?;
    partitions.retain(|partition| keys.iter().any(|key| partition_of_key(*key) == i64::from(*partition)));
    let roots = selection::roots(state, keys, partitions).await.unwrap_or_default();
    for (mut item, text) in items.into_iter().zip(&mut page.items) {
        if let Some(root) = instance(&item).and_then(|key| roots.get(&key)) {
            item["rootProcessInstanceKey"] = root.to_string().into();
            *text = to_raw_value(&item).expect("an item is JSON");
        }
    }
    Ok(())
}

/// The position of an item in scan order: its operation, partition and index.
#[derive(Clone, Copy)]
struct Position(i64, u32, i64);

impl Position {
    /// Text that sorts like the position.
    fn value(self) -> Value {
        Value::Text(format!("{:019}.{:04}.{:010}", self.0, self.1, self.2))
    }

    fn parse(value: &Value) -> Option<Self> {
        let Value::Text(text) = value else { return None };
        let mut numbers = text.split('.');
        Some(Self(
            numbers.next()?.parse().ok()?,
            numbers.next()?.parse().ok()?,
            numbers.next()?.parse().ok()?,
        ))
    }
}

/// The items of one operation on one partition.
#[derive(Clone)]
struct Segment {
    operation: i64,
    partition: PartitionId,
    operation_type: String,
    is_canceled: bool,
    next_index: i64,
}

/// Reads the items that match a query, one page of a partition at a time.
#[derive(Clone)]
struct Scan<'a> {
    principal: &'a Principal,
    query: &'a Query,
    segments: VecDeque<Segment>,
    /// The state and key by which partitions filter; empty for any.
    state: String,
    item_key: Option<i64>,
}

impl<'a> Scan<'a> {
    async fn new(context: &'a RequestContext, query: &'a Query) -> ApiResult<Self> {
        let required = |name| {
            if let Some(Value::Integer(number)) = query.filter.required_value(name) {
                Some(*number)
            } else {
                None
            }
        };
        let operations = match required("batchOperationKey") {
            None => all_operations(context).await?,
            Some(key) => match Progress::of(context, key).await {
                Err(problem) if problem.status == 404 => Vec::new(),
                progress => vec![progress?],
            },
        };
        let segments = operations.iter().flat_map(|progress| {
            let partitions = progress
                .partitions()
                .filter(|(_, total)| *total > 0)
                .filter_map(|(id, _)| PartitionId::new(id));
            partitions.map(|partition| Segment {
                operation: progress.operation().batch_operation_key,
                partition,
                operation_type: progress.operation().batch_operation_type.clone(),
                is_canceled: progress.state() == "CANCELED",
                next_index: 0,
            })
        });
        let state = ITEM_STATES
            .iter()
            .find(|(number, _)| Some(*number) == required("state"))
            .map_or("", |(_, name)| name);
        // A canceled item is one that was still active when its operation ended.
        let state = if state == "CANCELED" { "ACTIVE" } else { state };
        let item_key = required("itemKey").or(required("processInstanceKey"));
        Ok(Self {
            principal: &context.principal,
            query,
            segments: segments.collect(),
            state: state.to_owned(),
            item_key,
        })
    }

    fn skip_to(&mut self, Position(operation, partition, index): Position) {
        self.segments
            .retain(|segment| (segment.operation, segment.partition.get()) >= (operation, partition));
        if let Some(first) = self
            .segments
            .front_mut()
            .filter(|it| (it.operation, it.partition.get()) == (operation, partition))
        {
            first.next_index = index.max(0);
        }
    }

    /// The next matches, possibly none; `None` at the end.
    async fn next(&mut self) -> ApiResult<Option<Vec<(Position, Json)>>> {
        let Some(segment) = self.segments.pop_front() else { return Ok(None) };
        let key = segment.operation;
        let request = ListBatchItems { key, state: &self.state, item_key: self.item_key };
        let response = query_page(self.principal, segment.partition, &request, segment.next_index).await?;
        let items = response.parse()?.unwrap_or_default().into_iter().map(|item| {
            let json = json!(BatchItem {
                operation_type: segment.operation_type.to_string(),
                batch_operation_key: Key(key),
                item_key: Key(item.item_key),
                process_instance_key: Key(item.process_instance_key),
                root_process_instance_key: None,
                state: if segment.is_canceled && item.state == "ACTIVE" {
                    "CANCELED".to_owned()
                } else {
                    item.state
                },
                processed_date: progress::date(item.processed_ms),
                error_message: non_empty(&item.error_message),
            });
            (Position(key, segment.partition.get(), item.index), json)
        });
        let items = items.filter(|(_, item)| memory::holds(&self.query.filter, item)).collect();
        if let Some(next_index) = response.next {
            self.segments.push_front(Segment { next_index, ..segment });
        }
        Ok(Some(items))
    }
}
