//! Typed search requests and their responses.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_core::ids::PartitionId;
use tidemill_record::ValueType;

use crate::limits::{SEARCH_PAGE_DEFAULT, SEARCH_PAGE_MAX};
use crate::{Coverage, Entity, Found, Page, Part, Query, SearchError, Statistic, Value};

/// Executes searches. It is called on helper threads, so it may block.
pub trait Searcher: Send + Sync {
    /// Executes a request within a scope.
    ///
    /// # Errors
    /// See [`SearchError`].
    fn search(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError>;

    /// Whether an external store may have instances of a partition that searches do not find.
    fn is_exported(&self, _partition: PartitionId) -> bool {
        false
    }
}

/// A parsed request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The search.
    pub search: Search,
    /// The key in the path, if there is one.
    pub key: Option<i64>,
    /// The method of the HTTP request, which is forwarded to peers.
    pub method: &'static str,
    /// The path of the HTTP request, which is forwarded to peers.
    pub path: String,
    pub(crate) query_string: String,
    /// The body of the HTTP request, which is forwarded to peers.
    pub body: Vec<u8>,
}

impl Request {
    /// Whether it reads one entity or its parts by key, so that its cost does not depend on the size of the history or the log.
    pub fn is_by_key(&self) -> bool {
        matches!(&self.search, Search::One(lookup) if !matches!(lookup, Lookup::Records(_)))
    }

    /// The same list search for up to `limit` items that follow a sort key in scan order.
    pub(crate) fn continued(
        &self,
        is_backwards: bool,
        sort_key: &[Value],
        limit: usize,
    ) -> Result<Self, SearchError> {
        let (mut body, side) =
            (crate::parse::read(&self.body)?, if is_backwards { "before" } else { "after" });
        body["page"] = serde_json::json!({side: crate::value::encode_cursor(sort_key), "limit": limit.min(SEARCH_PAGE_MAX)});
        Self::parse(self.method, &self.path, &self.query_string, body.to_string().as_bytes())
    }

    /// The same search with another size of its page.
    pub(crate) fn with_limit(&self, limit: usize) -> Result<Self, SearchError> {
        let mut body = crate::parse::read(&self.body)?;
        body["page"]["limit"] = limit.into();
        Self::parse(self.method, &self.path, &self.query_string, body.to_string().as_bytes())
    }

    /// The keys in the path and in the filter. Each of them identifies a topic.
    pub fn required_keys(&self) -> Vec<i64> {
        let filter = if let Search::All(query, _) = &self.search { Some(&query.filter) } else { None };
        self.key.into_iter().chain(filter.into_iter().flat_map(|filter| filter.required_keys())).collect()
    }
}

/// A search.
#[derive(Clone, Debug)]
pub enum Search {
    /// A list or a statistic, to which every partition contributes.
    All(Query, Option<Statistic>),
    /// A request that only the partition of its key serves.
    One(Lookup),
}

/// A request about one key.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The item with this [id](Entity::id).
    Item(&'static Entity, Value),
    /// The file in which a process, decision or decision requirements graph was deployed.
    Resource(&'static Entity, i64),
    /// A form.
    Form(i64),
    /// The start form of a process definition.
    StartForm(i64),
    /// The form of a user task.
    TaskForm(i64),
    /// The values with which a user task was completed.
    TaskSubmission(i64),
    /// The variables in the scopes of a user task.
    TaskVariables(i64, Query),
    /// Like `TaskVariables`, without those that an inner scope shadows.
    EffectiveTaskVariables(i64, Query),
    /// The incidents of a process instance and of the instances that it has called.
    InstanceIncidents(i64, Query),
    /// The incidents of an element instance and of its descendants.
    ElementIncidents(i64, Query),
    /// The callers of a process instance, from the root down.
    CallHierarchy(i64),
    /// The sequence flows that a process instance has taken.
    SequenceFlows(i64),
    /// The element counts of a process instance.
    ElementCounts(i64),
    /// The records of a process instance.
    Records(RecordsQuery),
}

impl Lookup {
    /// Its query if the result is a [`Response::Page`], on whichever broker it is served.
    pub(crate) fn page_query(&self) -> Option<&Query> {
        match self {
            Self::TaskVariables(_, query)
            | Self::EffectiveTaskVariables(_, query)
            | Self::InstanceIncidents(_, query)
            | Self::ElementIncidents(_, query) => Some(query),
            _ => None,
        }
    }
}

/// Selects records of a process instance from the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordsQuery {
    /// The process instance.
    pub instance: i64,
    /// The position of the last record that the client has read.
    pub after: Option<i64>,
    /// The page ends with the log entry in which this many records are reached.
    pub limit: usize,
    /// Only records of these types; all if it is empty.
    pub value_types: Vec<ValueType>,
}

impl RecordsQuery {
    /// Parses a query string.
    ///
    /// # Errors
    /// [`SearchError::Invalid`].
    pub fn parse(instance: i64, query_string: &str) -> Result<Self, SearchError> {
        let mut query = Self { instance, after: None, limit: SEARCH_PAGE_DEFAULT, value_types: Vec::new() };
        for (name, value) in form_urlencoded::parse(query_string.as_bytes()) {
            let invalid = |valid: &str| {
                SearchError::Invalid(format!("The value for {name} is '{value:.100}' but must be {valid}"))
            };
            match &*name {
                "after" => {
                    query.after = Some(
                        value
                            .parse()
                            .ok()
                            .filter(|it| *it >= 0)
                            .ok_or_else(|| invalid("the endCursor of a previous page"))?,
                    )
                }
                "limit" => {
                    let limit = value.parse().ok().filter(|limit| (1..=SEARCH_PAGE_MAX).contains(limit));
                    query.limit =
                        limit.ok_or_else(|| invalid(&format!("between 1 and {SEARCH_PAGE_MAX}")))?;
                }
                "valueType" => {
                    for name in value.split(',').filter(|name| !name.is_empty()) {
                        let unknown = || {
                            SearchError::Invalid(format!("'{name:.100}' is not a valid record value type"))
                        };
                        query
                            .value_types
                            .push(ValueType::from_name(&name.to_ascii_uppercase()).ok_or_else(unknown)?);
                    }
                }
                _ => {
                    return Err(SearchError::Invalid(format!("Unknown request parameter [{name:.100}]")));
                }
            }
        }
        Ok(query)
    }
}

/// The data that a request may see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The partitions to search.
    pub partitions: Vec<PartitionId>,
    /// `None` for all processes and decisions.
    pub visibility: Option<Visibility>,
    /// The caller's tenants, for the audit log; `None` for all.
    pub tenants: Option<Vec<String>>,
}

impl Scope {
    /// Divides the scope into one or more, in each of which the caller has the same groups.
    pub(crate) fn split_by_groups(&self) -> Vec<Self> {
        let viewer = match &self.visibility {
            Some(Visibility::Tasks(viewer)) if !self.partitions.is_empty() => viewer,
            _ => return vec![self.clone()],
        };
        let mut parts: BTreeMap<&[String], Vec<PartitionId>> = BTreeMap::new();
        for partition in &self.partitions {
            let groups = viewer.groups_by_partition.get(partition).map_or(&viewer.groups[..], |it| &it[..]);
            parts.entry(groups).or_default().push(*partition);
        }
        let scope = |(groups, partitions): (&[String], _)| {
            let viewer = TaskViewer {
                groups: groups.to_vec(),
                groups_by_partition: BTreeMap::new(),
                ..(**viewer).clone()
            };
            Self { partitions, visibility: Some(Visibility::Tasks(viewer.into())), ..self.clone() }
        };
        parts.into_iter().map(scope).collect()
    }
}

/// Patterns of the ids, such as `order-*`, to which a caller is limited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// These processes and their data.
    Processes(Arc<[String]>),
    /// These decisions and their data.
    Decisions(Arc<[String]>),
    /// Some user tasks. It hides no other entity, so it is only for routes that are about tasks.
    Tasks(Arc<TaskViewer>),
}

/// A caller who may read only some user tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskViewer {
    /// The caller's name.
    pub name: String,
    /// The caller's groups.
    pub groups: Vec<String>,
    /// Replaces `groups` in some partitions. Stores and peers get scopes in which it is already resolved.
    #[serde(skip)]
    pub groups_by_partition: BTreeMap<PartitionId, Arc<[String]>>,
    /// See [`tidemill_record::task_pattern`].
    pub patterns: Vec<String>,
}

impl Visibility {
    /// The patterns of the processes or decisions that are visible as a whole.
    pub fn patterns(&self) -> &[String] {
        match self {
            Self::Processes(patterns) | Self::Decisions(patterns) => patterns,
            Self::Tasks(_) => &[],
        }
    }
}

/// The result of a search.
#[derive(Clone, Debug)]
pub enum Response {
    /// A page of a list.
    Page(Page),
    /// Any other JSON.
    Json(Box<RawValue>),
    /// A deployed file.
    Xml(String),
    /// The entity exists, but has nothing to return.
    Empty,
}

impl Response {
    /// A JSON response.
    pub fn json(value: &impl Serialize) -> Self {
        Self::Json(serde_json::value::to_raw_value(value).expect("responses are plain data"))
    }

    /// Merges the parts of a list or a statistic.
    ///
    /// # Errors
    /// An item is not valid JSON, or the statistic cannot be rendered.
    pub fn merge(
        query: &Query,
        statistic: Option<&Statistic>,
        parts: Vec<Part>,
        coverage: Coverage,
    ) -> Result<Self, SearchError> {
        let (mut found, mut aggregates) = (Vec::<Found>::new(), crate::Aggregates::new());
        let mut figures = crate::analytics::Figures::default();
        for part in parts {
            match part {
                Part::Figures(part) => figures.add(&part),
                Part::Found(part) => found.push(part),
                Part::Aggregates(rows) => {
                    rows.into_iter().for_each(|(names, sums)| crate::add_to(&mut aggregates, names, &sums))
                }
            }
        }
        let mut page =
            match statistic.map(|statistic| statistic.render(aggregates, &figures, &coverage)).transpose()? {
                None => Page::merge(query, found)?,
                Some(serde_json::Value::Array(items)) => crate::memory::page(query, (0..).zip(items)),
                Some(mut object) => {
                    object["page"] = serde_json::json!(coverage);
                    return Ok(Self::json(&object));
                }
            };
        page.page.coverage = coverage;
        Ok(Self::Page(page))
    }
}
