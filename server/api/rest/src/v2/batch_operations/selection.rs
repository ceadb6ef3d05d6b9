//! Resolves a filter to keys, once. Items that match later are not added to the operation.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};
use tidemill_api::batches::{Example, GroupResponse, Plan};
use tidemill_cluster::Topic;
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::topics;
use tidemill_record::{BatchOperationType, partition_of_key};
use tidemill_search::{Page, Request, Response, Scope, Searcher};

use super::cause;
use crate::blocking::Work;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::state::RestState;
use crate::v2::non_empty;
use crate::v2::search::history;

/// A filter as the client sent it.
pub(super) type Filter = Map<String, Value>;

/// The maximal number of items of a batch operation.
const ITEMS_MAX: usize = 1_000_000;
/// Items of one search.
const PAGE: usize = 10_000;
/// Attempts to wait for the history to include all acknowledged writes.
const CATCH_UP_ATTEMPTS_MAX: u32 = 10;
/// Delay between attempts.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(200);
/// Process instances whose incidents are searched for at a time.
const INSTANCES_PER_SEARCH: usize = 500;
/// Limit for distinct groups. Items of further groups are counted together.
const GROUPS_MAX: usize = 200;
/// Examples that a plan shows.
const EXAMPLES: usize = 20;

/// The selection criteria.
#[derive(Clone, Debug)]
pub(super) struct Criteria {
    /// It determines the kind of the items.
    pub(super) operation: BatchOperationType,
    /// Filter of process instances, of decision instances for their deletion, or of jobs for their update.
    pub(super) instances: Map<String, Value>,
    /// Filter of incidents.
    pub(super) incidents: Map<String, Value>,
}

/// The selected items, in key order.
#[derive(Debug, Default)]
pub(super) struct Selection {
    /// Pairs of the key of an item and that of its process instance.
    pub(super) items: Vec<(i64, i64)>,
    groups: HashMap<Group, usize>,
    ungrouped: usize,
    /// Partitions whose history lagged, so recently started items may be missing.
    pub(super) incomplete_partitions: Vec<PartitionId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Group {
    process_definition_id: String,
    process_definition_key: i64,
    element_id: String,
    error_type: String,
    error_message: String,
}

impl Selection {
    pub(super) fn plan(&self) -> Plan {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by(|one, other| (other.1, one.0).cmp(&(one.1, other.0)));
        let groups = groups.into_iter().map(|(group, count)| GroupResponse {
            items_count: *count,
            process_definition_id: group.process_definition_id.clone(),
            process_definition_key: Key(group.process_definition_key),
            element_id: non_empty(&group.element_id),
            error_type: non_empty(&group.error_type),
            error_message_pattern: non_empty(&group.error_message),
        });
        // Sample evenly, so that the examples are not all from the same minute.
        let step = self.items.len().div_ceil(EXAMPLES).max(1);
        let examples = self
            .items
            .iter()
            .step_by(step)
            .map(|(item, instance)| Example { item_key: Key(*item), process_instance_key: Key(*instance) });
        Plan {
            items_count: self.items.len(),
            groups: groups.collect(),
            other_items_count: self.ungrouped,
            examples: examples.collect(),
        }
    }

    /// The items of each partition.
    pub(super) fn by_partition(&self) -> impl Iterator<Item = &[(i64, i64)]> {
        self.items.chunk_by(|one, other| partition_of_key(one.0) == partition_of_key(other.0))
    }

    /// Refuses items outside the topic of the operation: it would act on only a part of what a search shows.
    pub(super) fn check_topic(&self, topic: &Topic) -> ApiResult<()> {
        let keys: Vec<i64> = self.by_partition().map(|items| items[0].0).collect();
        let has_items =
            |other: &Topic| other.name != topic.name && keys.iter().any(|key| other.contains_key(*key));
        let Some(other) = topics::all().into_iter().find(has_items) else { return Ok(()) };
        let (other, topic) = (other.name, &topic.name);
        Err(Problem::invalid(format!(
            "The filter matches items in topic '{other}', but a batch operation runs in one topic, currently '{topic}'; \
             select the topic with the tidemill-topic header, with --topic, or in the console"
        )))
    }

    /// The partition with the most items; 0 without any.
    pub(super) fn largest_partition(&self) -> i32 {
        let largest = self.by_partition().max_by_key(|items| items.len());
        largest.map_or(0, |items| partition_of_key(items[0].0) as i32)
    }

    fn add(&mut self, item: &Found<'_>) {
        let instance = item.process_instance_key.map_or(-1, |key| key.0);
        let is_incident = item.incident_key.is_some();
        self.items.push((
            // An incident also has the key of its job.
            item.incident_key.or(item.job_key).or(item.decision_evaluation_key).map_or(instance, |key| key.0),
            instance,
        ));
        let text = |text: &Option<Cow<'_, str>>| text.as_deref().unwrap_or_default().to_owned();
        let group = Group {
            process_definition_id: text(&item.process_definition_id),
            process_definition_key: item.process_definition_key.map_or(-1, |key| key.0),
            element_id: text(&item.element_id),
            error_type: text(&item.error_type),
            error_message: if is_incident {
                cause::pattern(&text(&item.error_message))
            } else {
                String::new()
            },
        };
        if self.groups.len() < GROUPS_MAX || self.groups.contains_key(&group) {
            *self.groups.entry(group).or_default() += 1;
        } else {
            self.ungrouped += 1;
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Found<'a> {
    incident_key: Option<Key>,
    job_key: Option<Key>,
    decision_evaluation_key: Option<Key>,
    /// A decision can be evaluated without an instance.
    process_instance_key: Option<Key>,
    root_process_instance_key: Option<Key>,
    #[serde(borrow)]
    process_definition_id: Option<Cow<'a, str>>,
    process_definition_key: Option<Key>,
    #[serde(borrow)]
    element_id: Option<Cow<'a, str>>,
    #[serde(borrow)]
    error_type: Option<Cow<'a, str>>,
    #[serde(borrow)]
    error_message: Option<Cow<'a, str>>,
}

/// Finds all items in these partitions that meet the criteria.
pub(super) async fn select(
    state: &RestState,
    criteria: Criteria,
    partitions: Vec<PartitionId>,
) -> ApiResult<Selection> {
    let history = history(state)?;
    // The permission to create a batch operation is never limited to some processes.
    let scope = Scope { partitions, ..Scope::default() };
    state.helpers.run(Work::Selection, move || Search::new(&*history, scope).select(&criteria)).await?
}

/// The root instance of each of these process instances that the history has.
pub(super) async fn roots(
    state: &RestState,
    instances: Vec<i64>,
    partitions: Vec<PartitionId>,
) -> ApiResult<HashMap<i64, i64>> {
    let (history, scope) = (history(state)?, Scope { partitions, ..Scope::default() });
    state.helpers.run(Work::Search, move || Search::new(&*history, scope).roots(&instances)).await?
}

struct Search<'s> {
    history: &'s dyn Searcher,
    scope: Scope,
    /// The partitions that were incomplete on any page.
    incomplete: RefCell<BTreeSet<PartitionId>>,
}

impl<'s> Search<'s> {
    fn new(history: &'s dyn Searcher, scope: Scope) -> Self {
        Self { history, scope, incomplete: RefCell::default() }
    }

    fn select(&self, criteria: &Criteria) -> ApiResult<Selection> {
        self.incomplete.replace(self.catch_up()?.into_iter().collect());
        let mut selection = Selection::default();
        let mut add = |path: &str, filter: &Value| {
            self.each_page(path, filter, |items| {
                items.iter().for_each(|item| selection.add(item));
                check_count(selection.items.len())
            })
        };
        let Criteria { instances, incidents, .. } = criteria;
        match criteria.operation {
            BatchOperationType::CancelProcessInstance => {
                // A called instance ends with its caller and cannot be cancelled separately.
                let of_roots = json!({"parentProcessInstanceKey": {"$exists": false}, "state": {"$in": ["ACTIVE", "SUSPENDED"]}});
                add("process-instances/search", &running(of_roots, instances))?;
            }
            BatchOperationType::ResumeProcessInstance => {
                add("process-instances/search", &running(json!({"state": "SUSPENDED"}), instances))?;
            }
            BatchOperationType::MigrateProcessInstance
            | BatchOperationType::ModifyProcessInstance
            | BatchOperationType::SuspendProcessInstance => {
                add("process-instances/search", &running(json!({}), instances))?;
            }
            BatchOperationType::DeleteProcessInstance => {
                add(
                    "process-instances/search",
                    &json!({"state": ["COMPLETED", "TERMINATED"], "$or": [instances]}),
                )?;
            }
            BatchOperationType::DeleteDecisionInstance => {
                add("decision-instances/search", &json!(instances))?
            }
            BatchOperationType::UpdateJob => {
                let open = json!({"$notIn": ["COMPLETED", "CANCELED", "ERROR_THROWN"]});
                add("jobs/search", &json!({"state": open, "$or": [instances]}))?;
            }
            BatchOperationType::ResolveIncident if instances.is_empty() => {
                add("incidents/search", &running(json!({}), incidents))?;
            }
            BatchOperationType::ResolveIncident => {
                for keys in self.instances_with_incidents(instances)?.chunks(INSTANCES_PER_SEARCH) {
                    let own = json!({"processInstanceKey": one_of(keys)});
                    add("incidents/search", &running(own, incidents))?;
                }
            }
        }
        // Keys start with their partition id, so sorting groups items by partition.
        selection.items.sort_unstable();
        selection.items.dedup();
        selection.incomplete_partitions.extend(self.incomplete.take());
        Ok(selection)
    }

    /// The keys of the matching instances that have incidents, and of those that they have called, at any depth.
    fn instances_with_incidents(&self, filter: &Filter) -> ApiResult<Vec<i64>> {
        let (mut keys, mut known) = (Vec::new(), HashSet::new());
        let mut add = |keys: &mut Vec<i64>, filter: Value| {
            self.each_page("process-instances/search", &filter, |items| {
                let found = items.iter().filter_map(|item| item.process_instance_key).map(|key| key.0);
                keys.extend(found.filter(|key| known.insert(*key)));
                check_count(keys.len())
            })
        };
        // The instances that a suspended one has called are still running. `hasIncident` includes their incidents.
        let unfinished = json!({"hasIncident": true, "state": ["ACTIVE", "SUSPENDED"]});
        let is_by_key = filter.contains_key("processInstanceKey");
        add(
            &mut keys,
            running(if is_by_key { unfinished.clone() } else { json!({"hasIncident": true}) }, filter),
        )?;
        let mut next = 0;
        while next < keys.len() {
            let end = keys.len().min(next + INSTANCES_PER_SEARCH);
            let mut called = unfinished.clone();
            called["parentProcessInstanceKey"] = one_of(&keys[next..end]);
            add(&mut keys, called)?;
            next = end;
        }
        Ok(keys)
    }

    fn roots(&self, instances: &[i64]) -> ApiResult<HashMap<i64, i64>> {
        let mut roots = HashMap::new();
        for keys in instances.chunks(INSTANCES_PER_SEARCH) {
            self.each_page(
                "process-instances/search",
                &json!({"processInstanceKey": one_of(keys)}),
                |items| {
                    let pair = |item: &Found<'_>| {
                        Some((item.process_instance_key?.0, item.root_process_instance_key?.0))
                    };
                    roots.extend(items.iter().filter_map(pair));
                    Ok(())
                },
            )?;
        }
        Ok(roots)
    }

    /// Waits until the history includes all acknowledged writes. Returns the partitions that time out.
    fn catch_up(&self) -> ApiResult<Vec<PartitionId>> {
        let mut incomplete = Vec::new();
        for attempt in 0..CATCH_UP_ATTEMPTS_MAX {
            incomplete = self
                .page("process-instances/search", &json!({"page": {"limit": 1}}))?
                .page
                .coverage
                .incomplete_partitions;
            if incomplete.is_empty() || attempt + 1 == CATCH_UP_ATTEMPTS_MAX {
                break;
            }
            std::thread::sleep(CATCH_UP_PAUSE);
        }
        Ok(incomplete)
    }

    /// Calls `take` with the items of each page.
    fn each_page(
        &self,
        path: &str,
        filter: &Value,
        mut take: impl FnMut(&[Found<'_>]) -> ApiResult<()>,
    ) -> ApiResult<()> {
        let mut page = json!({"limit": PAGE});
        loop {
            let Page { items, page: info } = self.page(path, &json!({"filter": filter, "page": page}))?;
            self.incomplete.borrow_mut().extend(&info.coverage.incomplete_partitions);
            let missing = &info.coverage.missing_partitions;
            if !missing.is_empty() {
                let detail = format!(
                    "Partitions {missing:?} are unavailable, so the selection would be incomplete; try again later"
                );
                return Err(Problem::new(503, "UNAVAILABLE", detail));
            }
            let items: Result<Vec<Found<'_>>, _> =
                items.iter().map(|item| serde_json::from_str(item.get())).collect();
            take(
                &items.map_err(|error| {
                    Problem::internal(format!("Failed to parse a search result: {error}"))
                })?,
            )?;
            let Some(cursor) = info.end_cursor else { return Ok(()) };
            page = json!({"limit": PAGE, "after": cursor});
        }
    }

    fn page(&self, path: &str, body: &Value) -> ApiResult<Page> {
        match self
            .history
            .search(&Request::parse("POST", path, "", body.to_string().as_bytes())?, &self.scope)?
        {
            Response::Page(page) => Ok(page),
            _ => Err(Problem::internal("The search did not return a page")),
        }
    }
}

/// A filter for items that match both filters. They must be active, unless `own` has a state.
fn running(own: Value, of_client: &Map<String, Value>) -> Value {
    let Value::Object(mut filter) = own else { panic!("a filter is an object") };
    filter.entry("state").or_insert_with(|| "ACTIVE".into());
    if of_client.keys().any(|name| filter.contains_key(name)) {
        // Both name the same field, so nest one in a single-element `$or`.
        filter.insert("$or".to_owned(), json!([of_client]));
    } else {
        filter.extend(of_client.clone());
    }
    Value::Object(filter)
}

/// The condition that a field has one of these keys.
fn one_of(keys: &[i64]) -> Value {
    json!({"$in": keys.iter().map(i64::to_string).collect::<Vec<_>>()})
}

fn check_count(count: usize) -> ApiResult<()> {
    if count <= ITEMS_MAX {
        return Ok(());
    }
    let detail = format!("The filter matches more than {ITEMS_MAX} items; use a narrower filter");
    Err(Problem::invalid(detail))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;
    use std::sync::atomic::Ordering::SeqCst;

    use super::*;

    /// Has one instance, and reports lag in the responses with these numbers.
    struct Lagging(AtomicU32, std::ops::Range<u32>);

    impl Searcher for Lagging {
        fn search(&self, request: &Request, _: &Scope) -> Result<Response, tidemill_search::SearchError> {
            let tidemill_search::Search::All(query, None) = &request.search else { panic!("{request:?}") };
            let lags = self.1.contains(&self.0.fetch_add(1, SeqCst));
            let items = (!lags).then(|| (7, json!({"processInstanceKey": "7"})));
            let mut page = tidemill_search::memory::page(query, items.into_iter());
            page.page.coverage.incomplete_partitions.extend(lags.then_some(PartitionId::FIRST));
            Ok(Response::Page(page))
        }
    }

    #[test]
    fn recent_writes_are_awaited_or_reported_as_missing() {
        let criteria = Criteria {
            operation: BatchOperationType::MigrateProcessInstance,
            instances: Map::new(),
            incidents: Map::new(),
        };
        let select = |lagging| {
            let source = Lagging(AtomicU32::new(0), lagging);
            Search::new(&source, Scope::default()).select(&criteria).expect("a selection")
        };
        let found = select(0..2);
        assert_eq!((found.items.len(), found.incomplete_partitions.len()), (1, 0));
        assert_eq!(select(1..2).incomplete_partitions, [PartitionId::FIRST]);
        assert_eq!(select(0..1_000).incomplete_partitions, [PartitionId::FIRST]);
    }

    #[test]
    fn a_filter_never_widens_the_selection() {
        let check = |own: Value, of_client: Value, expected: Value| {
            assert_eq!(running(own, of_client.as_object().expect("an object")), expected);
        };
        check(json!({}), json!({"elementId": "a"}), json!({"state": "ACTIVE", "elementId": "a"}));
        check(
            json!({"hasIncident": true}),
            json!({"hasIncident": false, "elementId": "a"}),
            json!({"hasIncident": true, "state": "ACTIVE", "$or": [{"hasIncident": false, "elementId": "a"}]}),
        );
    }
}
