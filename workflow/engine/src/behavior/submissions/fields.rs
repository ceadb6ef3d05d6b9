//! The fields of a form, and the changes that they permit.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_feel::budget;
use tidemill_model::encoding;
use tidemill_record::message_pack::{NIL, Reader, Token, is_object, items};
use tidemill_record::submission::is_same_value;
use tidemill_record::{Document, first_json_to_message_pack, packed_to_json};

use super::rules::{Checker, Rules};

/// Fields below this depth are not editable, and values below it are compared by their encoding.
const DEPTH_MAX: usize = 64;
/// The work of visiting a value, in addition to that for its bytes.
const UNITS_PER_VALUE: usize = 64;

/// The schema of a form as MessagePack.
pub(super) fn packed(resource: &[u8]) -> Option<Vec<u8>> {
    budget::charge(4 * resource.len());
    let mut schema = Vec::new();
    // A deployment accepts text after the schema, as Zeebe does.
    first_json_to_message_pack(&encoding::decode(resource).ok()?, &mut schema).ok().map(|()| schema)
}

/// The part of a form that is bound to one value.
#[derive(Default)]
pub(super) struct Field<'a> {
    /// The rules of each editable component for this value. Conditions may select between them, so one must hold.
    rules: Vec<Rules<'a>>,
    /// Whether rows can be added and removed.
    is_resizable: bool,
    /// The default value of a read-only field, or nil. Clients submit it if no value is stored.
    initial: Option<&'a [u8]>,
    /// Whether `members` describe each row of a list.
    is_list: bool,
    members: BTreeMap<&'a str, Field<'a>>,
}

/// Stands for a value that the form does not show.
static NO_FIELD: Field<'static> =
    Field { rules: Vec::new(), is_resizable: false, initial: None, is_list: false, members: BTreeMap::new() };

impl<'a> Field<'a> {
    pub(super) fn of_form(schema: &'a [u8]) -> Self {
        let mut form = Self::default();
        form.add_components(Document(schema), (false, false), 0);
        form
    }

    fn add_components(
        &mut self,
        parent: Document<'a>,
        (is_locked, is_conditional): (bool, bool),
        depth: usize,
    ) {
        let components = parent.get("components").and_then(items).into_iter().flatten();
        for component in components.filter(|it| is_object(it)).map(Document) {
            budget::charge(UNITS_PER_VALUE + 2 * component.0.len());
            let text = |name| Reader::new(component.get(name)?).text().filter(|text| !text.is_empty());
            // An expression in `readonly` depends on the user's input, so it protects nothing.
            let flag = |name| component.get(name).and_then(|it| Reader::new(it).token());
            let is_set = |name| flag(name) == Some(Token::Bool(true));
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
            let is_on_by_default = |name| flag(name).is_none() || is_set(name);
            let is_list = text("type") == Some("dynamiclist") && is_on_by_default("isRepeating");
            field.is_list |= is_list;
            let hide =
                component.get("conditional").and_then(|it| Reader::new(Document(it).get("hide")?).text());
            let is_conditional =
                is_conditional || hide.is_some_and(|it| !it.is_empty()) || text("readonly").is_some();
            field.is_resizable |= !is_locked && is_list && is_on_by_default("allowAddRemove");
            field
                .rules
                .extend(key.filter(|_| !is_locked).map(|key| Rules::new(component, key, is_conditional)));
            field.initial = field.initial.or(key.map(|_| component.get("defaultValue").unwrap_or(NIL)));
            field.add_components(component, (is_locked, is_conditional), depth);
        }
    }

    pub(super) fn member(&self, name: &str) -> &Self {
        self.members.get(name).unwrap_or(&NO_FIELD)
    }

    /// The field whose key has an index, such as `phones.0`.
    fn item(&self, index: usize) -> &Self {
        if self.members.is_empty() { &NO_FIELD } else { self.member(&index.to_string()) }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.members.keys().copied()
    }

    fn is_editable(&self) -> bool {
        !self.rules.is_empty()
    }

    /// Checks the static rules. A value that is already stored in the same place only has to be present if it is required,
    /// because its field may be hidden. A missing value is nil.
    pub(super) fn validate(
        &self,
        stored: &[u8],
        new: &[u8],
        checker: &mut Checker<'_>,
    ) -> Result<(), String> {
        let results = self.rules.iter().map(|it| it.check(new, stored == new, checker));
        results.reduce(Result::or).unwrap_or(Ok(()))?;
        if !self.is_list || is_object(new) {
            return self.validate_members(stored, new, checker);
        }
        let (mut old, mut rows) = (items(stored).into_iter().flatten(), items(new).into_iter().flatten());
        if self.is_resizable {
            return self.validate_rows(old.collect(), rows, checker);
        }
        rows.try_for_each(|row| self.validate_members(old.next().unwrap_or(NIL), row, checker))
    }

    fn validate_members(&self, stored: &[u8], new: &[u8], checker: &mut Checker<'_>) -> Result<(), String> {
        budget::charge(UNITS_PER_VALUE + stored.len() + new.len());
        if self.members.is_empty() {
            return Ok(());
        }
        let old = BTreeMap::from_iter(self.shown_members(stored));
        let mut missing = BTreeSet::from_iter(self.names());
        let mut validate =
            |name: &str, value| self.member(name).validate(old.get(name).unwrap_or(&NIL), value, checker);
        for (name, value) in self.shown_members(new) {
            missing.remove(name);
            validate(name, value)?;
        }
        missing.into_iter().try_for_each(|name| validate(name, NIL))
    }

    /// The members of an object, or the items of a list, that have a field.
    fn shown_members<'v>(&self, value: &'v [u8]) -> impl Iterator<Item = (&'a str, &'v [u8])> {
        let known = |name: &str| self.members.get_key_value(name).map(|(name, _)| *name);
        let members = Document(value).entries().filter_map(move |(name, it)| Some((known(name)?, it)));
        let items = items(value).into_iter().flatten().enumerate();
        members.chain(items.filter_map(move |(index, it)| Some((known(&index.to_string())?, it))))
    }

    /// Rows can be added and removed, so a row that breaks a rule must be an edit of a stored row that has the same value.
    fn validate_rows<'v>(
        &self,
        old: Vec<&'v [u8]>,
        rows: impl Iterator<Item = &'v [u8]>,
        checker: &mut Checker<'_>,
    ) -> Result<(), String> {
        let (mut unused, mut edited) = (BTreeMap::<&[u8], usize>::new(), Vec::new());
        for row in &old {
            budget::charge(UNITS_PER_VALUE + row.len());
            *unused.entry(row).or_default() += 1;
        }
        let mut take = |row: &[u8]| unused.get_mut(row).filter(|it| **it > 0).map(|it| *it -= 1).is_some();
        for row in rows {
            if take(row) {
                self.validate_members(row, row, checker)?;
            } else {
                edited.push(row);
            }
        }
        let mut origins = old.into_iter().filter(|row| take(row));
        edited.into_iter().try_for_each(|row| {
            let mut result = self.validate_members(NIL, row, checker);
            while result.is_err()
                && let Some(origin) = origins.find(|old| self.permits_object(Some(old), row, 0))
            {
                result = self.validate_members(origin, row, checker);
            }
            result
        })
    }

    pub(super) fn has_editable_part(&self) -> bool {
        self.is_editable() || self.is_resizable || self.members.values().any(Self::has_editable_part)
    }

    /// Whether `new` differs from the stored value only in editable parts.
    pub(super) fn permits(&self, stored: Option<&[u8]>, new: &[u8], depth: usize) -> bool {
        if self.is_editable() || stored == Some(new) {
            return true;
        }
        budget::charge(UNITS_PER_VALUE + new.len() + stored.map_or(0, <[u8]>::len));
        let stored = stored.filter(|value| *value != NIL);
        match (stored, self.initial) {
            _ if depth >= DEPTH_MAX => false,
            _ if self.is_resizable && (new == NIL || items(new).is_some()) => {
                // Each row is new, or a later one of the stored rows.
                let mut old = stored.and_then(items).into_iter().flatten();
                items(new).into_iter().flatten().all(|row| {
                    self.permits_object(None, row, depth)
                        || old.any(|old| self.permits_object(Some(old), row, depth))
                })
            }
            (None, Some(NIL)) => ["null", "false", "\"\"", "[]"].contains(&packed_to_json(new).as_str()),
            (None, Some(initial)) => NO_FIELD.permits(Some(initial), new, depth + 1),
            (None, None) if self.members.is_empty() && !self.is_list => false,
            _ if is_object(new) => !self.is_list && self.permits_object(stored, new, depth),
            _ => match (stored.map(items), items(new)) {
                (None, Some(mut rows)) => {
                    self.is_list && rows.all(|row| self.permits_object(None, row, depth))
                }
                (Some(Some(old)), Some(rows)) if self.is_list => {
                    old.len() == rows.len()
                        && old.zip(rows).all(|(old, row)| self.permits_object(Some(old), row, depth))
                }
                (Some(Some(mut old)), Some(rows)) => {
                    old.len() <= rows.len()
                        && rows
                            .enumerate()
                            .all(|(at, item)| self.item(at).permits(old.next(), item, depth + 1))
                }
                _ => stored.is_some_and(|old| is_same_value(old, new, budget::charge)),
            },
        }
    }

    fn permits_object(&self, stored: Option<&[u8]>, new: &[u8], depth: usize) -> bool {
        budget::charge(UNITS_PER_VALUE + new.len() + stored.map_or(0, <[u8]>::len));
        // A field for a member turns a scalar, such as an empty text, into an object.
        let is_replaceable = |old| {
            old == NIL
                || is_object(old)
                || items(old).is_none_or(|it| it.len() == 0) && self.has_editable_part()
        };
        stored == Some(new)
            || is_object(new)
                && stored.is_none_or(is_replaceable)
                && self.permits_members(stored, Document(new), depth + 1)
    }

    fn permits_members(&self, stored: Option<&[u8]>, new: Document<'_>, depth: usize) -> bool {
        let entries = stored.into_iter().flat_map(|object| Document(object).entries());
        let mut old: BTreeMap<&str, &[u8]> =
            entries.inspect(|_| budget::charge(2 * UNITS_PER_VALUE)).collect();
        let stored = old.clone();
        new.entries().all(|(name, value)| {
            old.remove(name);
            self.member(name).permits(stored.get(name).copied(), value, depth)
        }) && old.keys().all(|removed| self.member(removed).is_editable())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORM: &str = r#"{"components": [7, {"key": "note"}, {"key": "order.shipping"}, {"key": "maybe", "readonly": "=a"},
        {"key": "amount", "readonly": true}, {"key": "limit", "disabled": true, "defaultValue": 100},
        {"type": "group", "path": "", "components": [{"key": "inner"}]},
        {"type": "group", "path": "payee", "readonly": true, "components": [{"key": "iban"}]},
        {"type": "dynamiclist", "path": "lines", "allowAddRemove": false,
         "components": [{"key": "ok"}, {"key": "price", "readonly": true}]},
        {"type": "dynamiclist", "path": "guests", "components": [{"key": "name"}]}, {"key": "phones.1"},
        {"type": "dynamiclist", "path": "single", "isRepeating": false, "components": [{"key": "a"}]}]}"#;

    #[test]
    fn only_editable_parts_may_differ() {
        let schema = packed(FORM.as_bytes()).unwrap();
        let form = Field::of_form(&schema);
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
            ("phones", "[1]", "[1, 2]", true),
            ("phones", "[1]", "[3, 2]", false),
            ("other", "[1]", "[1, null]", false),
            ("other", "1", "{}", false),
            ("single", "", r#"{"a": 1}"#, true),
            ("order", "[]", r#"{"shipping": "sea"}"#, true),
            ("order", "0", r#"{"shipping": "sea"}"#, true),
            ("guests", lines, "[]", true),
            ("guests", lines, r#"[{"name": "a"}, {"price": 3, "name": "b"}, {}]"#, true),
            ("guests", lines, r#"[{"price": 4}]"#, false),
            ("guests", lines, r#"[{"price": 3}, {"price": 3}]"#, false),
            ("guests", "", r#"[[{"name": "a"}]]"#, false),
        ] {
            let document = |value: &str| packed(format!(r#"{{"v": {value}}}"#).as_bytes());
            let (before, after) = (document(stored), document(new).unwrap());
            let before = before.as_deref().and_then(|it| Document(it).get("v"));
            let is_permitted = form.member(name).permits(before, Document(&after).get("v").unwrap(), 0);
            assert_eq!(is_permitted, expected, "{name}: {stored} to {new}");
        }
    }

    #[test]
    fn a_stored_value_is_exempt_from_rules_only_in_its_own_row() {
        let list = |path: &str, is_resizable: bool| {
            format!(
                r#"{{"type": "dynamiclist", "path": "{path}", "allowAddRemove": {is_resizable}, "components": [{{"key": "note"}},
                {{"key": "n", "type": "number", "validate": {{"max": 10}}}}]}}"#
            )
        };
        let schema = format!(r#"{{"components": [{}, {}]}}"#, list("fixed", false), list("open", true));
        let schema = packed(schema.as_bytes()).unwrap();
        let form = Field::of_form(&schema);
        let (plain, with_ids) = (r#"[{"n": 99}, {"n": 1}]"#, r#"[{"id": 1, "n": 99}, {"id": 2, "n": 1}]"#);
        for (name, stored, new, expected) in [
            ("fixed", plain, r#"[{"n": 99, "note": "a"}, {"n": 2}]"#, true),
            ("fixed", plain, r#"[{"n": 1}, {"n": 99}]"#, false),
            ("open", with_ids, r#"[{"n": 3}, {"id": 1, "n": 99, "note": "a"}]"#, true),
            ("open", with_ids, r#"[{"id": 1, "n": 1}, {"id": 2, "n": 99}]"#, false),
            ("open", with_ids, r#"[{"id": 2, "n": 99}]"#, false),
            ("open", with_ids, r#"[{"id": 1, "n": 1}, {"n": 99}]"#, false),
            ("open", plain, r#"[{"n": 2}, {"n": 99, "note": "a"}, {"n": 1}]"#, true),
            ("open", plain, r#"[{"n": 99, "note": "a"}, {"n": 99}]"#, false),
            ("open", plain, r#"[{"n": 99}, {"n": 99}]"#, false),
            ("open", "null", r#"[{"n": 99}]"#, false),
        ] {
            let document = packed(format!(r#"{{"stored": {stored}, "new": {new}}}"#).as_bytes()).unwrap();
            let value = |name| Document(&document).get(name).unwrap();
            let mut evaluator = tidemill_feel::Evaluator::default();
            let mut checker = Checker::new(&mut evaluator, tidemill_feel::Environment::default());
            let result = form.member(name).validate(value("stored"), value("new"), &mut checker);
            assert_eq!(result.is_ok(), expected, "{name}: {stored} to {new}: {result:?}");
        }
    }

    #[test]
    fn a_long_path_is_not_followed() {
        let schema = format!(r#"{{"components": [{{"key": "{}"}}]}}"#, "a.".repeat(100_000));
        assert!(Field::of_form(&packed(schema.as_bytes()).unwrap()).members.is_empty());
    }

    #[test]
    fn text_after_the_schema_is_ignored() {
        assert_eq!(packed(format!("{FORM} more").as_bytes()).unwrap(), packed(FORM.as_bytes()).unwrap());
    }
}
