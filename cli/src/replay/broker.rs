//! Reads a broker's log, and the state that is older than that log.

use std::collections::HashSet;
use std::ops::ControlFlow;

use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_analysis::File;
use tidemill_analysis::replay::Wanted;
use tidemill_api::Page;
use tidemill_api::operations::{RecordTail, TopicList};
use tidemill_api::workflow::ClusterVariable;
use tidemill_cluster::DEFAULT_TOPIC;
use tidemill_record::frame::encoded;
use tidemill_record::value::{ClusterVariableValue, Value as _};
use tidemill_record::{
    ClusterVariableIntent, ClusterVariableScope, DEFAULT_TENANT, PackedValue, RecordHeader, RecordView,
    ValueType, json_to_message_pack,
};
use tidemill_search::responses::Form;

use super::source::{Item, Problems, Take, TakeRecord, read_pages};
use crate::CliError;
use crate::connection::Connection;
use crate::json::{field, key_of};

#[derive(Deserialize)]
struct Header {
    position: i64,
    timestamp: i64,
}

fn header_of(line: &[u8]) -> Result<Header, String> {
    serde_json::from_slice(line).map_err(|error| error.to_string())
}

/// Reads the log of each partition of the topic, up to the position that it has now.
pub fn read(connection: &Connection, take: Take<'_>) -> Result<Problems, CliError> {
    let (topic, mut problems) = (connection.topic_query(), Problems::default());
    let tail: RecordTail = connection.get_json(&format!("/records/tail?{topic}"))?;
    let end_of = |partition: u64| {
        let mut cursors = tail.cursor.split(',');
        cursors
            .find_map(|cursor| {
                cursor.strip_prefix(&format!("{partition}:"))?.rsplit(':').next()?.parse().ok()
            })
            .unwrap_or(i64::MAX)
    };
    let (topics, name) =
        (connection.get_json::<TopicList>("/topics")?, connection.topic.as_deref().unwrap_or(DEFAULT_TOPIC));
    let own = topics.topics.iter().filter(|topic| topic.name == name);
    let partitions = own.flat_map(|topic| &topic.partitions).map(|it| u64::from(it.get()));
    let (logs, mut variables) =
        (Vec::from_iter(partitions.map(|partition| Log { connection, partition })), None);
    for log in &logs {
        // A log that cannot be read is reported below.
        let first =
            log.get(0, "").ok().and_then(|page| header_of(page.split(|byte| *byte == b'\n').next()?).ok());
        let is_compacted = first.as_ref().is_none_or(|first| first.position > 1);
        let _ = first.map(|first| take(Item::LogStart(first.timestamp, is_compacted)));
        if is_compacted {
            let current = variables.take().map_or_else(|| cluster_variables(connection), Ok)?;
            log.read_starting_variables(variables.insert(current), take);
        }
    }
    let mut take = |partition, record: &RecordView<'_>| take(Item::Record(partition, record));
    let _ = logs.iter().try_for_each(|log| log.read("", end_of(log.partition), &mut problems, &mut take));
    Ok(problems)
}

/// The log of one partition.
struct Log<'l> {
    connection: &'l Connection,
    partition: u64,
}

impl Log<'_> {
    fn get(&self, from: i64, filter: &str) -> Result<Vec<u8>, CliError> {
        let Self { connection, partition } = self;
        connection.get_bytes(&format!(
            "/records?partition={partition}&from={from}{filter}{}",
            connection.topic_query()
        ))
    }

    /// Passes on the records that a replay needs, up to at least the position `end`.
    fn read(&self, filter: &str, end: i64, problems: &mut Problems, take: TakeRecord<'_>) -> ControlFlow<()> {
        let (mut from, filter) = (0, format!("&replay=true{filter}"));
        let mut next_page = || {
            let page = if from < end {
                self.get(from, &filter).map_err(|error| error.to_string())?
            } else {
                Vec::new()
            };
            if let Some(last) =
                page.trim_ascii_end().rsplit(|byte| *byte == b'\n').find(|line| !line.is_empty())
            {
                from = header_of(last)?.position + 1;
            }
            Ok(page)
        };
        read_pages(&format!("partition {}", self.partition), &mut next_page, problems, take)
    }

    /// Passes on the current cluster variables that the log does not change, because they had these values before it.
    fn read_starting_variables(&self, current: &[Vec<u8>], take: Take<'_>) {
        let id_of = |body: &[u8]| {
            ClusterVariableValue::take(body).ok().map(|it| (it.scope as u8, it.name.to_owned()))
        };
        let (mut changed, mut problems) = (HashSet::new(), Problems::default());
        if !current.is_empty() {
            let _ = self.read("&type=CLUSTER_VARIABLE", i64::MAX, &mut problems, &mut |_, record| {
                changed.extend(
                    (record.header.value_type == ValueType::ClusterVariable).then(|| id_of(record.body)),
                );
                ControlFlow::Continue(())
            });
        }
        let header =
            RecordHeader::event(-1, ValueType::ClusterVariable, ClusterVariableIntent::Created.into(), 0);
        for body in current.iter().filter(|body| problems.count == 0 && !changed.contains(&id_of(body))) {
            let _ =
                take(Item::State(self.partition as u32, &RecordView { header, rejection_reason: "", body }));
        }
    }
}

/// The encoded cluster variables that the instances of the topic see now.
fn cluster_variables(connection: &Connection) -> Result<Vec<Vec<u8>>, CliError> {
    let tenant = connection.topic.as_deref().filter(|name| *name != DEFAULT_TOPIC).unwrap_or(DEFAULT_TENANT);
    let mut all = Vec::new();
    for (scope, filter) in [
        (ClusterVariableScope::Global, json!({"scope": "GLOBAL"})),
        (ClusterVariableScope::Tenant, json!({"tenantId": tenant})),
    ] {
        let path = "/v2/cluster-variables/search?truncateValues=false";
        for item in crate::search::all::<ClusterVariable>(connection, path, &json!({"filter": filter}))? {
            let mut value = Vec::new();
            json_to_message_pack(&item.value, &mut value).map_err(CliError::other)?;
            all.push(encoded(&ClusterVariableValue {
                name: &item.name,
                value: PackedValue(&value),
                scope,
                ..Default::default()
            }));
        }
    }
    Ok(all)
}

/// A deployed file with its key, from the history.
pub fn fetch(connection: &Connection, wanted: Wanted<'_>) -> Result<Option<(i64, File)>, CliError> {
    let latest = |path: &str, field: &str, id: &str| {
        let request = json!({"filter": {field: id}, "sort": [{"field": "version", "order": "DESC"}], "page": {"limit": 1}});
        connection
            .post_body(&format!("/v2/{path}/search"), &request)
            .map(|page: Page<Value>| page.items.into_iter().next().unwrap_or_default())
    };

    let form = |path: String| {
        let form: Option<Form> = connection.request_json(http::Method::GET, &path, String::new())?;
        Ok(form.and_then(|it| {
            Some((
                it.form_key.parse().ok()?,
                File { name: format!("{}.form", it.form_key), bytes: it.schema.into() },
            ))
        }))
    };
    let (key, name, path) = match wanted {
        Wanted::Process(key) => (key, format!("{key}.bpmn"), format!("process-definitions/{key}/xml")),
        Wanted::Decisions(key) => (key, format!("{key}.dmn"), format!("decision-requirements/{key}/xml")),
        Wanted::Resource(key) => {
            let resource: Value =
                connection.request_json(http::Method::GET, &format!("/v2/resources/{key}"), String::new())?;
            let name = resource[field!(RESOURCES, "resourceName")].as_str().unwrap_or_default().to_owned();
            (key, name, format!("resources/{key}/content/binary"))
        }
        Wanted::Form(key) => return form(format!("/v2/forms/{key}")),
        Wanted::StartForm(key) => return form(format!("/v2/process-definitions/{key}/form")),
        Wanted::LatestProcess(id) => {
            let key = key_of(
                &latest("process-definitions", "processDefinitionId", id)?
                    [field!(PROCESS_DEFINITIONS, "processDefinitionKey")],
            );
            return key.map_or(Ok(None), |key| fetch(connection, Wanted::Process(key)));
        }
        Wanted::LatestDecision(id) => {
            let key = key_of(
                &latest("decision-definitions", "decisionDefinitionId", id)?
                    [field!(DECISION_DEFINITIONS, "decisionRequirementsKey")],
            );
            return key.map_or(Ok(None), |key| fetch(connection, Wanted::Decisions(key)));
        }
    };
    Ok(Some((key, File { name, bytes: connection.get_bytes(&format!("/v2/{path}"))? })))
}

/// Passes the latest version of each deployed process to `take`.
pub fn for_each_process(connection: &Connection, take: &mut dyn FnMut(i64, File)) -> Result<(), CliError> {
    let request = json!({"filter": {"isLatestVersion": true}});
    let found: Vec<Value> = crate::search::all(connection, "/v2/process-definitions/search", &request)?;
    for key in found.iter().filter_map(|it| key_of(&it[field!(PROCESS_DEFINITIONS, "processDefinitionKey")]))
    {
        fetch(connection, Wanted::Process(key))?.into_iter().for_each(|(key, file)| take(key, file));
    }
    Ok(())
}
