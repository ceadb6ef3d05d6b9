//! Queries of variables in a scope and its parents.

use tidemill_record::{List, message_pack};

use super::{State, VariableRow};
use crate::limits::SCOPE_WALK_MAX;
use crate::table::text_hash_wide;

/// The size of the longest header of a MessagePack map or string.
const HEADER_BYTES_MAX: usize = 5;

impl State {
    /// A variable of this scope itself. Its row may have an old value: see [`Self::value_of`].
    pub fn local_variable(&self, scope_key: i64, name: &str) -> Option<VariableRow<'_>> {
        let row: VariableRow<'_> = self.variables.row(&(scope_key, text_hash_wide(name)))?;
        assert_eq!(row.name, name, "two variable names share a hash");
        Some(row)
    }

    /// The parent scope; `None` for a process instance or an unknown key.
    pub fn parent_scope(&self, scope_key: i64) -> Option<i64> {
        self.element(scope_key).map(|row| row.flow_scope_key).filter(|parent| *parent >= 0)
    }

    /// The variable that is visible from a scope, and the scope that has it.
    pub fn variable(&self, scope_key: i64, name: &str) -> Option<(i64, VariableRow<'_>)> {
        let mut scope_key = scope_key;
        for _ in 0..SCOPE_WALK_MAX {
            // An expression can repeat this lookup many times.
            tidemill_feel::budget::charge(60 + name.len());
            if let Some(row) = self.local_variable(scope_key, name) {
                return Some((scope_key, row));
            }
            scope_key = self.parent_scope(scope_key)?;
        }
        None
    }

    /// The variables of this scope itself, in no particular order.
    pub fn local_variables(&self, scope_key: i64) -> impl Iterator<Item = VariableRow<'_>> {
        self.variables
            .range_from((scope_key, 0))
            .take_while(move |((scope, _), _)| *scope == scope_key)
            .map(|(_, bytes)| tidemill_record::value::Value::take(bytes).expect("rows contain valid values"))
    }

    /// Appends a MessagePack map of the variables that are visible from a scope. Variables of inner scopes come first.
    /// Within a scope they are ordered by length of the name, then by name. If `names` is not empty, only these
    /// variables are included.
    pub fn collect_variables(
        &self,
        scope_key: i64,
        names: List<'_, &str>,
        local_only: bool,
        found: &mut VariableCollector,
        out: &mut Vec<u8>,
    ) {
        found.clear();
        let mut scope = Some(scope_key);
        for _ in 0..SCOPE_WALK_MAX {
            let Some(key) = scope else { break };
            let inner_count = found.spans.len();
            if names.is_empty() {
                self.local_variables(key)
                    .for_each(|row| found.push_unless_hidden(self, key, &row, inner_count));
            } else {
                let rows = names.iter().filter_map(|name| self.local_variable(key, name));
                // `names` may contain duplicates.
                rows.for_each(|row| {
                    let count = found.spans.len();
                    found.push_unless_hidden(self, key, &row, count);
                });
            }
            found.sort_from(inner_count);
            scope = if local_only { None } else { self.parent_scope(key) };
        }
        found.write(out);
    }
}

/// The location of a collected variable in the buffer.
#[derive(Clone, Copy, Debug)]
struct VariableSpan {
    start: usize,
    name_end: usize,
    end: usize,
}

/// A reusable buffer for collecting variables.
#[derive(Debug, Default)]
pub struct VariableCollector {
    bytes: Vec<u8>,
    spans: Vec<VariableSpan>,
}

impl VariableCollector {
    /// A buffer for a single use, which need not grow for the variables of a typical instance.
    pub fn preallocated() -> Self {
        Self { bytes: Vec::with_capacity(16 << 10), spans: Vec::with_capacity(32) }
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.spans.clear();
    }

    /// Adds a variable unless one of the first `count` variables has the same name.
    fn push_unless_hidden(&mut self, state: &State, scope_key: i64, row: &VariableRow<'_>, count: usize) {
        if self.contains(row.name, count) {
            return;
        }
        let start = self.bytes.len();
        self.bytes.extend_from_slice(row.name.as_bytes());
        let name_end = self.bytes.len();
        self.bytes.extend_from_slice(&state.value_of(scope_key, row));
        self.spans.push(VariableSpan { start, name_end, end: self.bytes.len() });
    }

    /// Whether one of the first `count` variables has this name.
    fn contains(&self, name: &str, count: usize) -> bool {
        self.spans[..count].iter().any(|span| self.bytes[span.start..span.name_end] == *name.as_bytes())
    }

    /// Sorts the variables from the index `count` on.
    fn sort_from(&mut self, count: usize) {
        let bytes = &self.bytes;
        let name = |span: &VariableSpan| &bytes[span.start..span.name_end];
        self.spans[count..].sort_unstable_by(|a, b| (name(a).len(), name(a)).cmp(&(name(b).len(), name(b))));
    }

    fn write(&self, out: &mut Vec<u8>) {
        let bytes = &self.bytes;
        let name = |span: &VariableSpan| &bytes[span.start..span.name_end];
        if self.spans.is_empty() {
            return out.extend_from_slice(message_pack::EMPTY_DOCUMENT);
        }
        // The map always has the long header, as in Zeebe, because the offsets of names determine the order in which
        // the variables are set elsewhere.
        out.reserve(bytes.len() + HEADER_BYTES_MAX * (1 + self.spans.len()));
        message_pack::put_long_map_header(out, self.spans.len());
        for span in &self.spans {
            let name = std::str::from_utf8(name(span)).expect("names are texts");
            message_pack::put_text(out, name);
            out.extend_from_slice(&bytes[span.name_end..span.end]);
        }
    }
}
