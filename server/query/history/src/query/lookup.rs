//! Lookups: requests about one key.

use std::collections::{HashMap, HashSet};

use rusqlite::types::Value as SqlValue;
use serde_json::{Value as Json, json};
use tidemill_record::task_headers::SUBMISSION;
use tidemill_search::entity::*;
use tidemill_search::responses;
use tidemill_search::{Entity, Lookup, Query, Response, SearchError, Test, Value, Visibility};

use super::sources::Sources;
use super::sql::Sql;
use crate::History;
use crate::archive::{Selection, Values};

type Found = Result<Response, SearchError>;

/// When an instance ran, in epoch milliseconds; 0 for what is unknown or has not happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// The start.
    pub started: i64,
    /// The end.
    pub ended: i64,
}

impl History {
    /// When a process instance ran; `None` if it is unknown.
    ///
    /// # Errors
    /// The disk failed.
    pub fn span_of(&self, instance: i64) -> Result<Option<Span>, SearchError> {
        let sql = Sql::new("SELECT started, ended FROM instance WHERE key = ?", [instance.into()]);
        let selection = Selection::column("instance", "key", Values::of([instance]));
        let sources = self.sources()?;
        let span =
            sources.first(&selection, &sql, |row| Ok(Span { started: row.get(0)?, ended: row.get(1)? }))?;
        if span.is_none() && !sources.incomplete().is_empty() { Err(external_failure()) } else { Ok(span) }
    }

    /// Serves a lookup from the selected partitions. [`Lookup::Records`] needs the log, which is not here.
    ///
    /// # Errors
    /// There is no such key, the search timed out, or the disk failed.
    pub fn lookup(&self, lookup: &Lookup) -> Found {
        self.check_corruption(self.sources().and_then(|sources| {
            let response = sources.lookup_anywhere(lookup)?;
            // An unknown item has empty lists, which would hide that its rows are only missing for now.
            if let Some((entity, id)) = subject(lookup).filter(|_| !self.incomplete().is_empty()) {
                sources.item(entity, id)?;
            }
            Ok(response)
        }))
    }
}

fn external_failure() -> SearchError {
    SearchError::Unavailable(
        "The key may belong to an instance that is stored only in PostgreSQL, which is unavailable or lagging".into(),
    )
}

/// The item that a lookup is about; `None` for deployed resources, which never expire.
fn subject(lookup: &Lookup) -> Option<(&'static Entity, Value)> {
    use Lookup::*;
    let (entity, key): (&'static Entity, &i64) = match lookup {
        Item(entity, id) => return (!entity.is_deployed).then(|| (*entity, id.clone())),
        TaskForm(key) | TaskSubmission(key) | TaskVariables(key, _) | EffectiveTaskVariables(key, _) => {
            (&USER_TASKS, key)
        }
        InstanceIncidents(key, _) | CallHierarchy(key) | SequenceFlows(key) | ElementCounts(key) => {
            (&PROCESS_INSTANCES, key)
        }
        ElementIncidents(key, _) => (&ELEMENT_INSTANCES, key),
        Resource(..) | Form(_) | StartForm(_) | Records(_) => return None,
    };
    Some((entity, Value::Integer(*key)))
}

impl Sources {
    /// Reads the external store only if necessary, so that its outage does not affect the instances that are stored here.
    fn lookup_anywhere(&self, lookup: &Lookup) -> Found {
        self.include_expired(false);
        let Some((entity, id)) = subject(lookup).filter(|_| self.has_expired()) else {
            return self.lookup(lookup);
        };
        let is_local = match self.item(entity, id) {
            Err(SearchError::NotFound(_)) => false,
            item => item.map(|_| true)?,
        };
        // Called instances finish before their caller, so they also expire before it.
        let reads_children = matches!(lookup, Lookup::InstanceIncidents(..) | Lookup::ElementIncidents(..));
        self.include_expired(!is_local || reads_children);
        let (result, incomplete) = (self.lookup(lookup), self.incomplete());
        match result {
            result if incomplete.is_empty() => result,
            Ok(Response::Page(mut page)) if is_local => {
                page.page.coverage.incomplete_partitions = incomplete;
                Ok(Response::Page(page))
            }
            _ => Err(external_failure()),
        }
    }

    fn lookup(&self, lookup: &Lookup) -> Found {
        match lookup {
            Lookup::Item(entity, id) => self.item(entity, id.clone()).map(Response::Json),
            Lookup::Resource(entity, key) => {
                self.resource(entity, *key).map(|file| Response::Xml(as_utf8(&file)))
            }
            Lookup::Form(key) => match self.form("key = ?", [(*key).into()]) {
                Ok(Response::Empty) => {
                    Err(SearchError::NotFound(format!("There is no form with key '{key}'")))
                }
                found => found,
            },
            Lookup::StartForm(key) => self.start_form(*key),
            Lookup::TaskForm(key) => self.task_form(*key),
            Lookup::TaskSubmission(key) => self.task_submission(*key),
            Lookup::TaskVariables(key, query) => self.task_variables(*key, query, false),
            Lookup::EffectiveTaskVariables(key, query) => self.task_variables(*key, query, true),
            Lookup::InstanceIncidents(key, query) => self.incidents(&PROCESS_INSTANCES, *key, query),
            Lookup::ElementIncidents(key, query) => self.incidents(&ELEMENT_INSTANCES, *key, query),
            Lookup::CallHierarchy(key) => self.call_hierarchy(*key),
            Lookup::SequenceFlows(key) => self.sequence_flows(*key),
            Lookup::ElementCounts(key) => self.element_counts(*key),
            Lookup::Records(_) => Err(SearchError::Internal("The history does not store records".into())),
        }
    }

    fn item(
        &self,
        entity: &'static Entity,
        id: Value,
    ) -> Result<Box<serde_json::value::RawValue>, SearchError> {
        let query = Query::one(entity, entity.id.expect("the entity has a lookup"), id.clone());
        let item = self.page(&query)?.items.pop();
        item.ok_or_else(|| match id {
            Value::Integer(key) => SearchError::not_found(entity, key),
            Value::Text(id) => SearchError::not_found(entity, id),
        })
    }

    /// An item, parsed to read its fields.
    fn fields(&self, entity: &'static Entity, key: i64) -> Result<Json, SearchError> {
        serde_json::from_str(self.item(entity, Value::Integer(key))?.get()).map_err(SearchError::storage)
    }

    /// The file in which an entity was deployed.
    fn resource(&self, entity: &Entity, key: i64) -> Result<Vec<u8>, SearchError> {
        let sql = match entity.name {
            "process-definitions" => "SELECT resource FROM d.process WHERE key = ?",
            "decision-requirements" => "SELECT resource FROM d.requirements WHERE key = ?",
            _ => {
                "SELECT r.resource FROM d.decision t JOIN d.requirements r ON r.key = t.requirements WHERE t.key = ?"
            }
        };
        let file = self.first(&Selection::NOTHING, &Sql::new(sql, [key.into()]), |row| row.get(0))?;
        file.ok_or_else(|| SearchError::not_found(entity, key))
    }

    fn task_form(&self, key: i64) -> Found {
        match key_in(&self.fields(&USER_TASKS, key)?, "formKey") {
            Some(form) => self.form("key = ?", [form.into()]),
            None => Ok(Response::Empty),
        }
    }

    fn task_submission(&self, key: i64) -> Found {
        let task = self.fields(&TASKS_WITH_SUBMISSIONS, key)?;
        let Some(text) = task["storedHeaders"][SUBMISSION].as_str() else { return Ok(Response::Empty) };
        serde_json::from_str(text).map(Response::Json).map_err(SearchError::storage)
    }

    /// Empty if the start event has no form, or an embedded one.
    fn start_form(&self, key: i64) -> Found {
        let process = self.fields(&PROCESS_DEFINITIONS, key)?;
        let text = |name: &str| process[name].as_str().unwrap_or_default().to_owned();
        let file = self.resource(&PROCESS_DEFINITIONS, key)?;
        let Some(form_id) = start_form_id(&file, &text("processDefinitionId")) else {
            return Ok(Response::Empty);
        };
        let latest = "form_id = ? AND state = 0 ORDER BY version DESC LIMIT 1";
        self.form(latest, [form_id.into()])
    }

    fn form(&self, condition: &str, parameters: impl IntoIterator<Item = SqlValue>) -> Found {
        let sql = Sql::new(
            format!("SELECT form_id, version, resource, tenant(), key FROM d.form WHERE {condition}"),
            parameters,
        );
        let form = self.first(&Selection::NOTHING, &sql, |row| {
            Ok(responses::Form {
                form_key: row.get::<_, i64>(4)?.to_string(),
                form_id: row.get(0)?,
                version: row.get(1)?,
                schema: as_utf8(&row.get::<_, Vec<u8>>(2)?).to_string(),
                tenant_id: row.get(3)?,
            })
        })?;
        Ok(form.map_or(Response::Empty, |form| Response::json(&form)))
    }

    /// Searches the incidents of an instance or an element, and of everything that it contains or has called.
    fn incidents(&self, entity: &'static Entity, key: i64, query: &Query) -> Found {
        let instance = key_in(&self.fields(entity, key)?, "processInstanceKey").unwrap_or(0);
        let (mut incidents, mut callers) = (Vec::new(), vec![key]);
        if key == instance {
            incidents.extend(self.keys("incident", "instance", &callers)?);
        } else {
            let mut children = HashMap::<i64, Vec<i64>>::new();
            for [scope, child] in self.pairs("element", ["scope", "key"], "instance", &[instance])? {
                children.entry(scope).or_default().push(child);
            }
            let mut at = 0;
            while let Some(scope) = callers.get(at).copied() {
                callers.extend(children.remove(&scope).unwrap_or_default());
                at += 1;
            }
            let elements: HashSet<i64> = callers.into_iter().collect();
            let within = |table, element: &str, owner| {
                let pairs = self.pairs(table, ["key", element], owner, &[instance])?.into_iter();
                Ok::<Vec<i64>, SearchError>(
                    pairs.filter(|[_, element]| elements.contains(element)).map(|[key, _]| key).collect(),
                )
            };
            (incidents, callers) =
                (within("incident", "element", "instance")?, within("instance", "parent_element", "parent")?);
            incidents.extend(self.keys("incident", "instance", &callers)?);
        }
        while !callers.is_empty() {
            callers = self.keys("instance", "parent", &callers)?;
            incidents.extend(self.keys("incident", "instance", &callers)?);
        }
        let keys = incidents.into_iter().map(Value::Integer).collect();
        self.page(&query.clone().and("incidentKey", Test::In(true, keys))).map(Response::Page)
    }

    /// Two columns of the rows in which the column `by` has one of these keys.
    fn pairs(
        &self,
        table: &str,
        [first, second]: [&str; 2],
        by: &str,
        keys: &[i64],
    ) -> Result<Vec<[i64; 2]>, SearchError> {
        let sql =
            format!("SELECT {first}, {second} FROM {table} WHERE {by} IN (SELECT value FROM json_each(?))");
        let (selection, mut pairs) =
            (Selection::column(table, by, Values::of(keys.iter().copied())), Vec::new());
        self.rows(
            |_, _| Ok(selection.clone()),
            &Sql::new(sql, [json!(keys).to_string().into()]),
            |row| {
                pairs.push([row.get(0)?, row.get(1)?]);
                Ok(true)
            },
        )?;
        Ok(pairs)
    }

    /// The keys of the rows in which the column `by` has one of these keys.
    fn keys(&self, table: &str, by: &str, keys: &[i64]) -> Result<Vec<i64>, SearchError> {
        Ok(self.pairs(table, ["key", by], by, keys)?.into_iter().map(|[key, _]| key).collect())
    }

    fn call_hierarchy(&self, key: i64) -> Found {
        let (mut chain, mut next) = (Vec::new(), Some(key));
        while let Some(key) = next {
            let instance = match self.fields(&PROCESS_INSTANCES, key) {
                // Retention may have removed a caller.
                Err(SearchError::NotFound(_)) if !chain.is_empty() => break,
                instance => instance?,
            };
            next = key_in(&instance, "parentProcessInstanceKey");
            let text = |name: &str| instance[name].as_str().map(str::to_owned);
            chain.push(responses::CallingInstance {
                process_instance_key: key.to_string(),
                process_definition_key: text("processDefinitionKey").unwrap_or_default(),
                process_definition_name: text("processDefinitionName")
                    .or(text("processDefinitionId"))
                    .unwrap_or_default(),
            });
        }
        chain.reverse();
        Ok(Response::json(&chain))
    }

    /// Searches the variables of a task and of its enclosing scopes.
    fn task_variables(&self, key: i64, query: &Query, only_effective: bool) -> Found {
        let task = self.fields(&USER_TASKS, key)?;
        let [instance, element] =
            ["processInstanceKey", "elementInstanceKey"].map(|name| key_in(&task, name).unwrap_or(0));
        let parents: HashMap<i64, i64> = self
            .pairs("element", ["key", "scope"], "instance", &[instance])?
            .into_iter()
            .map(Into::into)
            .collect();
        let mut scopes: Vec<i64> =
            std::iter::successors(Some(element), |key| parents.get(key).copied()).collect();
        if scopes.last() != Some(&instance) {
            scopes.push(instance);
        }
        // Outer variables can change after a task has ended. A caller who is limited to tasks must not read the new values.
        let is_limited = self.0.iter().any(|view| matches!(view.visibility(), Some(Visibility::Tasks(_))));
        if is_limited && !task["completionDate"].is_null() {
            scopes.truncate(1);
        }
        let (field, keys) = if only_effective {
            ("variableKey", self.innermost(instance, &scopes)?)
        } else {
            ("scopeKey", scopes)
        };
        let query = query.clone().and("processInstanceKey", Test::In(true, vec![Value::Integer(instance)]));
        self.page(&query.and(field, Test::In(true, keys.into_iter().map(Value::Integer).collect())))
            .map(Response::Page)
    }

    /// For each name, the variable of the first scope that has one.
    fn innermost(&self, instance: i64, scopes: &[i64]) -> Result<Vec<i64>, SearchError> {
        let mut first = HashMap::<String, (usize, i64)>::new();
        let own = |_: &_, _| Ok(Selection::column("variable", "instance", Values::of([instance])));
        self.rows(
            own,
            &Sql::new("SELECT scope, name, key FROM variable WHERE instance = ?", [instance.into()]),
            |row| {
                let scope: i64 = row.get(0)?;
                if let Some(depth) = scopes.iter().position(|it| *it == scope) {
                    let found = (depth, row.get(2)?);
                    first.entry(row.get(1)?).and_modify(|known| *known = found.min(*known)).or_insert(found);
                }
                Ok(true)
            },
        )?;
        Ok(first.into_values().map(|(_, key)| key).collect())
    }
}

fn key_in(item: &Json, name: &str) -> Option<i64> {
    item[name].as_str()?.parse().ok()
}

/// A deployed file as UTF-8. An XML declaration of another encoding is corrected.
fn as_utf8(file: &[u8]) -> String {
    let text = tidemill_model::encoding::decode(file).unwrap_or_else(|_| String::from_utf8_lossy(file));
    let encoding = || {
        let declaration = &text[..text.strip_prefix("<?xml").and(text.find("?>"))?];
        let name = declaration.find("encoding")?;
        let start = name + declaration[name..].find(['"', '\''])? + 1;
        Some(start..start + declaration[start..].find(['"', '\''])?)
    };
    match encoding().filter(|range| !text[range.clone()].eq_ignore_ascii_case("utf-8")) {
        Some(range) => format!("{}UTF-8{}", &text[..range.start], &text[range.end..]),
        None => text.into_owned(),
    }
}

/// The form that a process names for its start.
fn start_form_id(file: &[u8], process_id: &str) -> Option<String> {
    let file = tidemill_model::read_deployed_bpmn("", file).ok()?;
    let process = file.processes.iter().find(|process| &*process.id == process_id)?;
    let start = process.elements[0].start_event?;
    let form = process.elements[start.index()].user_task.as_ref()?.form_id.as_ref()?.source();
    // An expression would need an instance.
    (!form.starts_with('=')).then(|| form.to_string())
}
