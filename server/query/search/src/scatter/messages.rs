//! The messages of searches between brokers.

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_cluster::peer_rpc::{PeerRequest, ServiceId};
use tidemill_core::ids::PartitionId;

use crate::{Completeness, Lookup, Part, Request, Response, Scope, SearchError, Visibility};

/// A search in some partitions of a peer's history. It is encoded as one line of JSON, followed by the body.
#[derive(Serialize, Deserialize)]
pub(super) struct HistoryRequest {
    method: String,
    path: String,
    query: String,
    partitions: Vec<u32>,
    processes: Option<Vec<String>>,
    decisions: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tasks: Option<crate::TaskViewer>,
    /// Always true. Release 0.5 cannot parse a request without it.
    wants_completeness: bool,
    #[serde(skip)]
    body: Vec<u8>,
}

impl PeerRequest for HistoryRequest {
    const SERVICE: ServiceId = ServiceId::History;
    type Response = HistoryResponse;

    fn encode(&self, out: &mut Vec<u8>) {
        serde_json::to_writer(&mut *out, self).expect("requests are plain data");
        out.push(b'\n');
        out.extend_from_slice(&self.body);
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
        let header = serde_json::from_slice(parts.next()?).ok()?;
        Some(Self { body: parts.next().unwrap_or_default().to_vec(), ..header })
    }
}

/// A lookup by key. It has a separate service, so that it does not wait for searches.
#[derive(Serialize, Deserialize)]
pub(super) struct LookupRequest(pub(super) HistoryRequest);

impl PeerRequest for LookupRequest {
    const SERVICE: ServiceId = ServiceId::Lookup;
    type Response = HistoryResponse;

    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        HistoryRequest::decode(bytes).map(Self)
    }
}

impl HistoryRequest {
    pub(super) fn new(
        request: &Request,
        partitions: &[PartitionId],
        visibility: Option<&Visibility>,
    ) -> Self {
        let patterns = visibility.map(|visibility| visibility.patterns().to_vec());
        let is_decisions = matches!(visibility, Some(Visibility::Decisions(_)));
        let (processes, decisions) = if is_decisions { (None, patterns) } else { (patterns, None) };
        let Request { method, path, query_string: query, body, .. } = request.clone();
        Self {
            method: method.to_owned(),
            path,
            query,
            partitions: numbers(partitions),
            processes,
            decisions,
            tasks: if let Some(Visibility::Tasks(viewer)) = visibility {
                Some((**viewer).clone())
            } else {
                None
            },
            wants_completeness: true,
            body,
        }
    }

    pub(super) fn parse(self) -> (Result<Request, SearchError>, Scope) {
        let processes = self.processes.map(|patterns| Visibility::Processes(patterns.into()));
        let tasks = self.tasks.map(|viewer| Visibility::Tasks(viewer.into()));
        let visibility =
            tasks.or(processes).or(self.decisions.map(|patterns| Visibility::Decisions(patterns.into())));
        let scope = Scope { partitions: partition_ids(self.partitions), visibility, tenants: None };
        (Request::parse(&self.method, &self.path, &self.query, &self.body), scope)
    }
}

pub(super) fn numbers(partitions: &[PartitionId]) -> Vec<u32> {
    partitions.iter().map(|partition| partition.get()).collect()
}

pub(super) fn partition_ids(numbers: Vec<u32>) -> Vec<PartitionId> {
    numbers.into_iter().filter_map(PartitionId::new).collect()
}

#[derive(Serialize, Deserialize)]
pub(super) enum HistoryResponse {
    /// The partitions that were searched, their part, those of them that are incomplete, and the completeness.
    Qualified(Vec<u32>, Part, Vec<u32>, Completeness),
    Json(String),
    Xml(String),
    Nothing,
    /// Status, title and detail.
    Problem(u16, String, String),
}

impl HistoryResponse {
    pub(super) fn of_result(result: Result<Response, SearchError>) -> Self {
        match result {
            Ok(Response::Page(page)) => {
                Self::Json(serde_json::to_string(&page).expect("pages are plain data"))
            }
            Ok(Response::Json(json)) => Self::Json(json.get().to_owned()),
            Ok(Response::Xml(text)) => Self::Xml(text),
            Ok(Response::Empty) => Self::Nothing,
            Err(error) => Self::Problem(error.status().0, error.status().1.to_owned(), error.to_string()),
        }
    }

    /// The inverse of [`Self::of_result`].
    pub(super) fn into_result(self, lookup: &Lookup) -> Result<Response, SearchError> {
        match self {
            Self::Json(text) if lookup.page_query().is_some() => {
                serde_json::from_str(&text).map(Response::Page).map_err(SearchError::storage)
            }
            Self::Json(text) => RawValue::from_string(text).map(Response::Json).map_err(SearchError::storage),
            Self::Xml(text) => Ok(Response::Xml(text)),
            Self::Nothing => Ok(Response::Empty),
            Self::Qualified(..) => {
                Err(SearchError::Internal("Another broker returned a partial result for a lookup".into()))
            }
            Self::Problem(status, title, detail) => Err(peer_error(status, &title, detail)),
        }
    }
}

/// The error of a [`HistoryResponse::Problem`].
pub(super) fn peer_error(status: u16, title: &str, detail: String) -> SearchError {
    match status {
        400 if title == "Bad Request" => SearchError::Unreadable(detail),
        400 => SearchError::Invalid(detail),
        404 => SearchError::NotFound(detail),
        503 => SearchError::Unavailable(detail),
        504 => SearchError::TimedOut,
        _ => SearchError::Internal(detail),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Coverage, Found, Item, Page, PageInfo, Search, Value};

    #[test]
    fn a_page_from_a_peer_equals_the_local_one() {
        let request = Request::parse("POST", "user-tasks/1/variables/search", "", b"{}").unwrap();
        let Search::One(lookup) = request.search else { panic!("it is not a lookup") };
        let sampled = Completeness { since_ms: 1_234, is_sampled: true };
        for history in [None, Some(Completeness::default()), Some(sampled)] {
            let coverage =
                Coverage { history, incomplete_partitions: partition_ids(vec![2]), ..Coverage::default() };
            let end_cursor = Some("end".to_owned());
            let page = PageInfo {
                total_items: 3,
                end_cursor,
                is_truncated: history.is_some(),
                coverage,
                ..PageInfo::default()
            };
            let items = vec![RawValue::from_string("123456789012345678901.50".to_owned()).unwrap()];
            let local = Response::Page(Page { items, page });
            let remote = HistoryResponse::of_result(Ok(local.clone())).into_result(&lookup).unwrap();
            assert_eq!(format!("{remote:?}"), format!("{local:?}"));
        }
    }

    #[test]
    fn messages_have_the_format_of_release_0_4() {
        let sent = concat!(
            r#"{"method":"POST","path":"jobs/search","query":"","partitions":[2],"processes":["a*"],"decisions":null,"#,
            r#""wants_completeness":true}"#,
            "\n{\n}"
        );
        let (request, scope) = HistoryRequest::decode(sent.as_bytes()).unwrap().parse();
        let mut encoded = Vec::new();
        let request = HistoryRequest::new(&request.unwrap(), &scope.partitions, scope.visibility.as_ref());
        request.encode(&mut encoded);
        assert_eq!(encoded, sent.as_bytes());

        let item = Item { sort_key: vec![Value::Text("a".into()), Value::Integer(7)], json: "{}".into() };
        let parts =
            [Part::Found(Found { items: vec![item], ..Found::default() }), Part::Aggregates(Vec::new())];
        let expected = r#"[{"Found":{"items":[{"place":["a",7],"json":"{}"}],"total":0,"has_more":false,"is_cut":false}},"#;
        assert_eq!(serde_json::to_string(&parts).unwrap(), format!(r#"{expected}{{"Sums":[]}}]"#));
    }
}
