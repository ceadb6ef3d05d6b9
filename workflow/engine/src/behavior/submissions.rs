//! Limits the variables that a person submits to the editable fields of a form.
//!
//! A client sends whole variables, also if the form edits only one member. The other parts must equal the stored value.

use std::collections::BTreeMap;

use tidemill_feel::budget;
use tidemill_model::encoding;
use tidemill_record::message_pack::{NIL, Reader, Token, put_map_header, put_text};
use tidemill_record::{Document, RejectionType, json_to_message_pack, message_pack_to_json};

use super::multi_instance;
use crate::context::{Context, Rejected};
use crate::instance::Instance;
use crate::state::State;

/// Fields below this depth are not editable, and values below it are compared by their encoding.
const DEPTH_MAX: usize = 64;
/// The work of visiting a value, in addition to that for its bytes.
const UNITS_PER_VALUE: usize = 64;

/// The variables with which a limited caller completes a task or starts an instance.
pub struct Submission<'a> {
    pub variables: Document<'a>,
    /// -1 for a task without a linked form, which may create variables and change its local ones.
    pub form_key: i64,
    /// The element instance of the task; `None` for a new process instance.
    pub task: Option<&'a Instance<'a>>,
    /// The variable that the engine replaces with the caller's name.
    pub replaced: Option<&'a str>,
}

impl Submission<'_> {
    /// Rejects the current command if it changes anything that is not editable. Otherwise returns the variables to set.
    pub fn check(&self, context: &mut Context<'_, '_, '_>, body: &[u8]) -> Result<Vec<u8>, Rejected> {
        let callers = self.task.map(|task| receiving_callers(context, task)).unwrap_or_default();
        let (rejection, problem) = match budget::limited(|| self.accept(context.state, &callers)) {
            Ok(Ok(variables)) => return Ok(variables),
            Ok(Err(problem)) => (RejectionType::Forbidden, problem),
            Err(limit) => (
                RejectionType::InvalidArgument,
                format!("they are too large to compare with the form: {limit}"),
            ),
        };
        let reason = format!("Expected to set the submitted variables, but {problem}");
        context.reject(rejection, &reason, body).map(|()| Vec::new())
    }

    fn accept(&self, state: &State, callers: &[i64]) -> Result<Vec<u8>, String> {
        let schema = state.form(self.form_key).and_then(|form| packed(form.resource));
        let mut form = Field::default();
        schema.iter().for_each(|schema| form.add_components(Document(schema), false, 0));
        let mut accepted = Vec::new();
        for (name, new) in self.variables.entries() {
            let stored = self.task.and_then(|task| state.variable(task.key, name));
            let is_new_or_local = || match (&stored, self.task) {
                (Some((scope, _)), Some(task)) => {
                    *scope == task.key && !multi_instance::identifies_iteration(task, name)
                }
                _ => callers.iter().all(|caller| state.variable(*caller, name).is_none()),
            };
            if self.replaced == Some(name) || (self.form_key < 0 && is_new_or_local()) {
                accepted.push((name, new));
                continue;
            }
            let (field, value) = (form.member(name), stored.map(|(scope, row)| state.value_of(scope, &row)));
            if !field.permits(value.as_deref(), new, 0) {
                let rule = match (self.form_key, &schema) {
                    (..0, _) => "a task without a form can only create variables and change its local ones",
                    (_, None) => "the form has been deleted or is not valid JSON",
                    _ => "only the editable fields of the form can be set",
                };
                return Err(format!("the caller may not change '{name:.100}': {rule}"));
            }
            // Setting a read-only value again would undo a change that is made while a task listener runs.
            if field.has_editable_part() || value.as_deref().is_none_or(|value| value == NIL) {
                accepted.push((name, new));
            }
        }
        let mut document = Vec::new();
        put_map_header(&mut document, accepted.len());
        for (name, value) in accepted {
            put_text(&mut document, name);
            document.extend_from_slice(value);
        }
        Ok(document)
    }
}

/// The call activities through which every variable of a task's process instance reaches the calling instances.
fn receiving_callers(context: &mut Context<'_, '_, '_>, task: &Instance<'_>) -> Vec<i64> {
    let (mut callers, mut key) = (Vec::new(), task.caller.element_instance_key);
    while let Some(row) = context.state.element(key) {
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let call = Instance::from_row(&definition, key, &row);
        let is_propagating =
            call.element.called_element.as_ref().is_none_or(|it| it.propagate_all_child_variables);
        if !is_propagating || !call.element.outputs.is_empty() {
            break;
        }
        callers.push(std::mem::replace(&mut key, call.caller.element_instance_key));
    }
    callers
}

/// The schema of a form as MessagePack.
fn packed(resource: &[u8]) -> Option<Vec<u8>> {
    budget::charge(4 * resource.len());
    let mut schema = Vec::new();
    json_to_message_pack(&encoding::decode(resource).ok()?, &mut schema).ok().map(|()| schema)
}

/// The part of a form that is bound to one value.
#[derive(Default)]
struct Field<'a> {
    is_editable: bool,
    /// The default value of a read-only field, or nil. Clients submit it if no value is stored.
    initial: Option<&'a [u8]>,
    /// Whether `members` describe each row of a list.
    is_list: bool,
    members: BTreeMap<&'a str, Field<'a>>,
}

/// Stands for a value that the form does not show.
static NO_FIELD: Field<'static> =
    Field { is_editable: false, initial: None, is_list: false, members: BTreeMap::new() };

impl<'a> Field<'a> {
    fn add_components(&mut self, parent: Document<'a>, is_locked: bool, depth: usize) {
        let components = parent.get("components").and_then(items).into_iter().flatten();
        for component in components.filter(|it| is_object(it)).map(Document) {
            budget::charge(UNITS_PER_VALUE + 2 * component.0.len());
            let text = |name| Reader::new(component.get(name)?).text().filter(|text| !text.is_empty());
            // An expression in `readonly` depends on the user's input, so it protects nothing.
            let is_set = |name| {
                matches!(component.get(name).and_then(|it| Reader::new(it).token()), Some(Token::Bool(true)))
            };
            let (key, is_locked) = (text("key"), is_locked || is_set("readonly") || is_set("disabled"));
            let path =
                key.or_else(|| text("path")).unwrap_or_default().split('.').filter(|name| !name.is_empty());
            let depth = depth + path.clone().count().max(1);
            if depth > DEPTH_MAX {
                continue;
            }
            let field = path.fold(&mut *self, |field, name| {
                // The first member of a field allocates a whole node of the tree.
                budget::allocate(16 * size_of::<Self>());
                field.members.entry(name).or_default()
            });
            let is_list = text("type") == Some("dynamiclist");
            field.is_list |= is_list;
            field.is_editable |= !is_locked && (key.is_some() || (is_list && is_set("allowAddRemove")));
            field.initial = field.initial.or(key.map(|_| component.get("defaultValue").unwrap_or(NIL)));
            field.add_components(component, is_locked, depth);
        }
    }

    fn member(&self, name: &str) -> &Self {
        self.members.get(name).unwrap_or(&NO_FIELD)
    }

    fn has_editable_part(&self) -> bool {
        self.is_editable || self.members.values().any(Self::has_editable_part)
    }

    /// Whether `new` differs from the stored value only in editable parts.
    fn permits(&self, stored: Option<&[u8]>, new: &[u8], depth: usize) -> bool {
        if self.is_editable || stored == Some(new) {
            return true;
        }
        budget::charge(UNITS_PER_VALUE + new.len() + stored.map_or(0, <[u8]>::len));
        let stored = stored.filter(|value| *value != NIL);
        match (stored, self.initial) {
            _ if depth >= DEPTH_MAX => false,
            (None, Some(NIL)) => ["null", "false", "\"\"", "[]"].contains(&json(new).as_str()),
            (None, Some(initial)) => NO_FIELD.permits(Some(initial), new, depth + 1),
            (None, None) if self.members.is_empty() => false,
            _ if is_object(new) => {
                stored.is_none_or(is_object) && self.permits_members(stored, Document(new), depth + 1)
            }
            _ => match (stored.map(items), items(new)) {
                (None, Some(mut rows)) => self.is_list && rows.all(|row| self.permits(None, row, depth + 1)),
                (Some(Some(old)), Some(rows)) => {
                    let field = if self.is_list { self } else { &NO_FIELD };
                    old.len() == rows.len()
                        && old.zip(rows).all(|(old, row)| field.permits(Some(old), row, depth + 1))
                }
                // JavaScript writes 1.0 as 1.
                _ => stored
                    .is_some_and(|old| json(old).trim_end_matches(".0") == json(new).trim_end_matches(".0")),
            },
        }
    }

    fn permits_members(&self, stored: Option<&[u8]>, new: Document<'_>, depth: usize) -> bool {
        let entries = stored.into_iter().flat_map(|object| Document(object).entries());
        let mut old: BTreeMap<&str, &[u8]> =
            entries.inspect(|_| budget::charge(2 * UNITS_PER_VALUE)).collect();
        let stored = old.clone();
        new.entries().all(|(name, value)| {
            old.remove(name);
            self.member(name).permits(stored.get(name).copied(), value, depth)
        }) && old.keys().all(|removed| self.member(removed).is_editable)
    }
}

fn is_object(value: &[u8]) -> bool {
    Reader::new(value).map_length().is_some()
}

/// The items of a list; `None` for any other value.
fn items(value: &[u8]) -> Option<impl ExactSizeIterator<Item = &[u8]>> {
    let mut reader = Reader::new(value);
    let Token::Array(length) = reader.token()? else { return None };
    Some((0..length).map(move |_| reader.value().unwrap_or(NIL)))
}

fn json(value: &[u8]) -> String {
    let mut text = String::new();
    message_pack_to_json(value, &mut text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORM: &str = r#"{"components": [7, {"key": "note"}, {"key": "order.shipping"}, {"key": "maybe", "readonly": "=a"},
        {"key": "amount", "readonly": true}, {"key": "limit", "disabled": true, "defaultValue": 100},
        {"type": "group", "path": "", "components": [{"key": "inner"}]},
        {"type": "group", "path": "payee", "readonly": true, "components": [{"key": "iban"}]},
        {"type": "dynamiclist", "path": "lines", "components": [{"key": "ok"}, {"key": "price", "readonly": true}]},
        {"type": "dynamiclist", "path": "guests", "allowAddRemove": true, "components": [{"key": "name"}]}]}"#;

    #[test]
    fn only_editable_parts_may_differ() {
        let (schema, mut form) = (packed(FORM.as_bytes()).unwrap(), Field::default());
        form.add_components(Document(&schema), false, 0);
        let order = r#"{"shipping": "air", "total": 5.0, "parts": [{"a": 1, "b": 2}]}"#;
        let lines = r#"[{"price": 3}]"#;
        for (name, stored, new, expected) in [
            ("note", "1", "[2]", true),
            ("inner", "", "1", true),
            ("maybe", "1", "2", true),
            ("other", "", "null", false),
            ("other", "", "{}", false),
            ("other", "10", "1", false),
            ("other", "10", "10", true),
            ("amount", "5", "null", false),
            ("amount", "", "null", true),
            ("amount", "", "5", false),
            ("limit", "null", "100", true),
            ("limit", "", "null", false),
            ("limit", "5", "100", false),
            ("payee", r#"{"iban": 1}"#, r#"{"iban": 2}"#, false),
            ("order", order, r#"{"parts": [{"b": 2, "a": 1}], "total": 5, "shipping": "sea"}"#, true),
            ("order", order, r#"{"parts": [{"b": 3, "a": 1}], "total": 5}"#, false),
            ("order", order, r#"{"shipping": "sea"}"#, false),
            ("order", order, "null", false),
            ("order", "", r#"{"shipping": "sea"}"#, true),
            ("order", "", r#"{"shipping": "sea", "total": 1}"#, false),
            ("lines", lines, r#"[{"price": 3, "ok": true}]"#, true),
            ("lines", lines, r#"[{"price": 4, "ok": true}]"#, false),
            ("lines", lines, "[]", false),
            ("lines", "", r#"[{"price": null, "ok": false}]"#, true),
            ("guests", lines, "[]", true),
        ] {
            let document = |value: &str| packed(format!(r#"{{"v": {value}}}"#).as_bytes());
            let (before, after) = (document(stored), document(new).unwrap());
            let before = before.as_deref().and_then(|it| Document(it).get("v"));
            let is_permitted = form.member(name).permits(before, Document(&after).get("v").unwrap(), 0);
            assert_eq!(is_permitted, expected, "{name}: {stored} to {new}");
        }
    }

    #[test]
    fn a_long_path_is_not_followed() {
        let schema = format!(r#"{{"components": [{{"key": "{}"}}]}}"#, "a.".repeat(100_000));
        let (schema, mut form) = (packed(schema.as_bytes()).unwrap(), Field::default());
        form.add_components(Document(&schema), false, 0);
        assert!(form.members.is_empty());
    }
}
