//! Lookups: requests about one key.

use rusqlite::types::Value as SqlValue;
use serde_json::{Value as Json, json};
use tidemill_search::entity::*;
use tidemill_search::limits::SEARCH_CONDITIONS_MAX;
use tidemill_search::{Entity, Lookup, Query, Response, SearchError, Test, Value};

use crate::History;
use crate::search::{self, Reader, Scope};
use crate::sql::Sql;

type Found = Result<Response, SearchError>;

impl History {
    /// Serves a lookup from the selected partitions. [`Lookup::Records`] needs the log, which is not here.
    ///
    /// # Errors
    /// There is no such key, the search timed out, or the disk failed.
    pub fn lookup(&self, lookup: &Lookup) -> Found {
        self.check_corruption(match lookup {
            Lookup::Item(entity, id) => self.item(entity, id.clone()).map(Response::Json),
            Lookup::Resource(entity, key) => self.resource(entity, *key).map(Response::Xml),
            Lookup::Form(key) => match self.form("key = ?", [(*key).into()]) {
                Ok(Response::Empty) => {
                    Err(SearchError::NotFound(format!("There is no form with key '{key}'")))
                }
                found => found,
            },
            Lookup::StartForm(key) => self.start_form(*key),
            Lookup::TaskForm(key) => self.task_form(*key),
            Lookup::TaskVariables(key, query) => self.task_variables(*key, query, false),
            Lookup::EffectiveTaskVariables(key, query) => self.task_variables(*key, query, true),
            Lookup::InstanceIncidents(key, query) => {
                self.incidents("SELECT key FROM instance WHERE parent = ?", "processInstanceKey", *key, query)
            }
            Lookup::ElementIncidents(key, query) => {
                self.incidents("SELECT key FROM element WHERE scope = ?", "elementInstanceKey", *key, query)
            }
            Lookup::CallHierarchy(key) => self.call_hierarchy(*key),
            Lookup::SequenceFlows(key) => self.sequence_flows(*key),
            Lookup::ElementCounts(key) => self.element_counts(*key),
            Lookup::Records(_) => Err(SearchError::Internal("The history does not store records".into())),
        })
    }

    fn item(
        &self,
        entity: &'static Entity,
        id: Value,
    ) -> Result<Box<serde_json::value::RawValue>, SearchError> {
        let query = Query::one(entity, entity.id.expect("the entity has a lookup"), id.clone());
        let item = search::search(&query, &self.readers(search::scope(&query))?)?.items.pop();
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
    fn resource(&self, entity: &Entity, key: i64) -> Result<String, SearchError> {
        let sql = match entity.name {
            "process-definitions" => "SELECT resource FROM d.process WHERE key = ?",
            "decision-requirements" => "SELECT resource FROM d.requirements WHERE key = ?",
            _ => {
                "SELECT r.resource FROM d.decision t JOIN d.requirements r ON r.key = t.requirements WHERE t.key = ?"
            }
        };
        let file =
            first_row(&self.readers(Scope::Running)?, &Sql::new(sql, [key.into()]), |row| text_of(row, 0))?;
        file.ok_or_else(|| SearchError::not_found(entity, key))
    }

    fn task_form(&self, key: i64) -> Found {
        match key_in(&self.fields(&USER_TASKS, key)?, "formKey") {
            Some(form) => self.form("key = ?", [form.into()]),
            None => Ok(Response::Empty),
        }
    }

    /// Empty if the start event has no form, or an embedded one.
    fn start_form(&self, key: i64) -> Found {
        let process = self.fields(&PROCESS_DEFINITIONS, key)?;
        let text = |name: &str| process[name].as_str().unwrap_or_default().to_owned();
        let file = self.resource(&PROCESS_DEFINITIONS, key)?;
        let Some(form_id) = start_form_id(&file, &text("processDefinitionId")) else {
            return Ok(Response::Empty);
        };
        let latest = "form_id = ? AND tenant = ? AND state = 0 ORDER BY version DESC LIMIT 1";
        self.form(latest, [form_id.into(), text("tenantId").into()])
    }

    fn form(&self, condition: &str, parameters: impl IntoIterator<Item = SqlValue>) -> Found {
        let sql = Sql::new(
            format!("SELECT form_id, version, resource, tenant, key FROM d.form WHERE {condition}"),
            parameters,
        );
        let form = first_row(&self.readers(Scope::Running)?, &sql, |row| {
            let (id, version, tenant, key): (String, i64, String, i64) =
                (row.get(0)?, row.get(1)?, row.get(3)?, row.get(4)?);
            let schema = text_of(row, 2)?;
            Ok(
                json!({"formKey": key.to_string(), "formId": id, "version": version, "schema": schema, "tenantId": tenant}),
            )
        })?;
        Ok(form.map_or(Response::Empty, |form| Response::json(&form)))
    }

    /// Searches the incidents whose `field` is `key` or a descendant of it. `children` selects the children of a key.
    fn incidents(&self, children: &str, field: &str, key: i64, query: &Query) -> Found {
        let readers = self.readers(Scope::ALL)?;
        let keys = descendants(&readers, children, key)?.into_iter().map(Value::Integer).collect();
        search::search(&query.clone().and(field, Test::In(true, keys)), &readers).map(Response::Page)
    }

    fn call_hierarchy(&self, key: i64) -> Found {
        let (mut chain, mut next) = (Vec::new(), Some(key));
        while let Some(key) = next.filter(|_| chain.len() < SEARCH_CONDITIONS_MAX) {
            let instance = match self.fields(&PROCESS_INSTANCES, key) {
                // Retention may have removed a caller.
                Err(SearchError::NotFound(_)) if !chain.is_empty() => break,
                instance => instance?,
            };
            next = key_in(&instance, "parentProcessInstanceKey");
            let name = Some(&instance["processDefinitionName"]).filter(|name| !name.is_null());
            chain.push(json!({
                "processInstanceKey": instance["processInstanceKey"],
                "processDefinitionKey": instance["processDefinitionKey"],
                "processDefinitionName": name.unwrap_or(&instance["processDefinitionId"])
            }));
        }
        chain.reverse();
        Ok(Response::json(&chain))
    }

    /// Searches the variables of a task and of its enclosing scopes.
    fn task_variables(&self, key: i64, query: &Query, only_effective: bool) -> Found {
        let task = self.fields(&USER_TASKS, key)?;
        let [instance, element] =
            ["processInstanceKey", "elementInstanceKey"].map(|name| key_in(&task, name).unwrap_or(0));
        let readers = self.readers(Scope::ALL)?;
        let parent = |key: i64| {
            first_row(&readers, &Sql::new("SELECT scope FROM element WHERE key = ?", [key.into()]), |row| {
                row.get(0)
            })
        };
        let mut scopes = vec![element];
        while let Some(scope) = parent(scopes[scopes.len() - 1])? {
            scopes.push(scope);
        }
        if scopes.last() != Some(&instance) {
            scopes.push(instance);
        }
        let (field, keys) = if only_effective {
            ("variableKey", innermost(&readers, &scopes)?)
        } else {
            ("scopeKey", scopes)
        };
        let query = query.clone().and(field, Test::In(true, keys.into_iter().map(Value::Integer).collect()));
        search::search(&query, &readers).map(Response::Page)
    }
}

fn key_in(item: &Json, name: &str) -> Option<i64> {
    item[name].as_str()?.parse().ok()
}

fn text_of(row: &rusqlite::Row<'_>, column: usize) -> rusqlite::Result<String> {
    Ok(String::from_utf8_lossy(&row.get::<_, Vec<u8>>(column)?).into_owned())
}

/// The first row that any of the files returns.
pub fn first_row<T>(
    readers: &[Reader],
    sql: &Sql,
    read: impl Fn(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
) -> Result<Option<T>, SearchError> {
    let mut found = None;
    for reader in readers {
        reader.rows(sql, |row| read(row).map(|value| found = Some(value)).map(|()| false))?;
        if found.is_some() {
            break;
        }
    }
    Ok(found)
}

/// The form that a process names for its start.
fn start_form_id(file: &str, process_id: &str) -> Option<String> {
    let file = tidemill_model::read_deployed_bpmn("", file.as_bytes()).ok()?;
    let process = file.processes.iter().find(|process| &*process.id == process_id)?;
    let start = process.elements[0].start_event?;
    let form = process.elements[start.index()].user_task.as_ref()?.form_id.as_ref()?.source();
    // An expression would need an instance.
    (!form.starts_with('=')).then(|| form.to_string())
}

/// A key and those of all that the statement leads to from there, again and again.
fn descendants(readers: &[Reader], sql: &str, first: i64) -> Result<Vec<i64>, SearchError> {
    let (mut keys, mut at) = (vec![first], 0);
    while at < keys.len() && keys.len() < SEARCH_CONDITIONS_MAX {
        for reader in readers {
            reader.rows(&Sql::new(sql, [keys[at].into()]), |row| {
                keys.push(row.get(0)?);
                Ok(true)
            })?;
        }
        at += 1;
    }
    Ok(keys)
}

/// Variables of these scopes, the innermost first; of each name the first one.
fn innermost(readers: &[Reader], scopes: &[i64]) -> Result<Vec<i64>, SearchError> {
    let mut seen = std::collections::HashMap::new();
    for scope in scopes {
        for reader in readers {
            reader.rows(
                &Sql::new("SELECT name, key FROM variable WHERE scope = ?", [(*scope).into()]),
                |row| {
                    seen.entry(row.get::<_, String>(0)?).or_insert(row.get::<_, i64>(1)?);
                    Ok(true)
                },
            )?;
        }
    }
    Ok(seen.into_values().collect())
}
