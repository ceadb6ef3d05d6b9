//! Derives the input schemas of tools. They have no references and no unions, which many model providers reject.

use rmcp::model::JsonObject;
use serde_json::{Value, json};
use tidemill_search::entity::VARIABLES;
use tidemill_search::limits::{SEARCH_PAGE_DEFAULT, SEARCH_PAGE_MAX};
use tidemill_search::{Entity, Field, Kind as FieldKind};

use crate::tools::Kind;

pub(crate) const ASSIGNEE: &str = "assignee";
pub(crate) const ASSIGNMENT_OPTIONS: &str = "assignmentOptions";
pub(crate) const AUTO_MAPPING: &str = "autoMapping";
const MAPPING_INSTRUCTIONS: &str = "mappingInstructions";
pub(crate) const TRUNCATE_VALUES: &str = "truncateValues";

/// The schema of a tool. `key` is the route's path parameter, and `body` is the OpenAPI schema of its request body.
pub(crate) fn input(kind: Kind, key: Option<&str>, body: &Value, openapi: &Value) -> JsonObject {
    let body_properties = || simplify(body, openapi)["properties"].as_object().cloned().unwrap_or_default();
    let mut properties = match kind {
        Kind::Plain | Kind::Status | Kind::Resolution => body_properties(),
        Kind::Search(entity) => search(entity),
        Kind::Migration => {
            let mut properties = body_properties();
            properties[AUTO_MAPPING]["description"] =
                "By default, elements and events are mapped by ID, so timers keep their due dates. ELEMENTS restarts the timers \
                 of boundary events and event sub-processes. NONE uses only mappingInstructions.".into();
            properties[MAPPING_INSTRUCTIONS]["description"] =
                "The mappings of elements whose IDs have changed.".into();
            properties
        }
        Kind::Assignment => {
            let mut options = body_properties();
            let assignee = options.remove(ASSIGNEE).expect("an assignment has an assignee");
            members([(ASSIGNEE, assignee), (ASSIGNMENT_OPTIONS, object(options))])
        }
    };
    if let Some(key) = key {
        properties.insert(key.to_owned(), key_schema());
    }
    members([
        ("type", "object".into()),
        ("properties", properties.into()),
        ("required", Value::from_iter(key)),
    ])
}

fn members<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> JsonObject {
    entries.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn object(properties: JsonObject) -> Value {
    json!({"type": "object", "properties": properties})
}

/// Keys can exceed 2^53, so clients must not convert them to floating-point numbers.
fn key_schema() -> Value {
    json!({"type": "string", "pattern": "^[0-9]+$"})
}

/// Inlines the references in an OpenAPI schema, and reduces each union to its first alternative that is not null.
fn simplify(schema: &Value, openapi: &Value) -> Value {
    let Some(keywords) = schema.as_object() else { return schema.clone() };
    let mut simple = if let Some(reference) = schema["$ref"].as_str() {
        simplify(openapi.pointer(reference.trim_start_matches('#')).expect("references are valid"), openapi)
    } else if let Some(alternatives) = schema["oneOf"].as_array() {
        simplify(alternatives.iter().find(|it| it["type"] != "null").expect("a union has a type"), openapi)
    } else {
        json!({})
    };
    for (keyword, value) in keywords {
        simple[keyword] = match (keyword.as_str(), value) {
            ("$ref" | "oneOf" | "format", _) => continue,
            ("type", Value::Array(types)) => {
                types.iter().find(|it| **it != "null").cloned().unwrap_or_default()
            }
            ("items", _) => simplify(value, openapi),
            ("properties", Value::Object(properties)) => {
                properties.iter().map(|(name, schema)| (name.clone(), simplify(schema, openapi))).collect()
            }
            _ => value.clone(),
        };
    }
    simple
}

fn search(entity: &Entity) -> JsonObject {
    let filterable = entity.fields.iter().filter(|field| field.is_filterable);
    let mut filter = object(members(filterable.filter_map(|field| Some((field.name, condition(field)?)))));
    filter["description"] = "An item must match all of the given fields.".into();
    let sortable: Vec<&str> = entity.fields.iter().filter(|it| it.is_sortable).map(|it| it.name).collect();
    let sort = json!({"type": "array", "items": {"type": "object", "required": ["field"], "properties": {
        "field": {"type": "string", "enum": sortable},
        "order": {"type": "string", "enum": ["ASC", "DESC"]},
    }}});
    let page = json!({"type": "object", "properties": {
        "limit": {"type": "integer", "minimum": 1, "maximum": SEARCH_PAGE_MAX, "default": SEARCH_PAGE_DEFAULT},
        "from": {"type": "integer", "description": "The number of items to skip."},
        "after": {"type": "string", "description": "The endCursor of a result, to get the next page."},
        "before": {"type": "string", "description": "The startCursor of a result, to get the previous page."},
    }});
    let mut properties = members([("filter", filter), ("sort", sort), ("page", page)]);
    if entity.name == VARIABLES.name {
        let description = "Whether long values are shortened. The default is true.";
        properties.insert(TRUNCATE_VALUES.to_owned(), json!({"type": "boolean", "description": description}));
    }
    properties
}

/// The schema of a field in a filter.
fn condition(field: &Field) -> Option<Value> {
    Some(match field.kind {
        FieldKind::Key => key_schema(),
        FieldKind::Text(_) => json!({"type": "string"}),
        FieldKind::Integer => json!({"type": "integer"}),
        FieldKind::Flag => json!({"type": "boolean"}),
        FieldKind::Choice(names) => {
            json!({"type": "string", "enum": Value::from_iter(names.iter().map(|(_, name)| *name))})
        }
        FieldKind::Date => json!({"type": "object", "properties": {
            "from": {"type": "string", "description": "Inclusive, such as 2026-01-31T09:00:00Z."},
            "to": {"type": "string", "description": "Exclusive."},
        }}),
        FieldKind::Json(_) => json!({"type": "array", "items": {"type": "string"}}),
        FieldKind::Variables(_) => {
            json!({"type": "array", "items": {"type": "object", "required": ["name", "value"], "properties": {
                "name": {"type": "string"},
                "value": {"type": "string", "description": "JSON text, so a string includes its quotes."},
            }}})
        }
        FieldKind::Constant(_) => return None,
    })
}
