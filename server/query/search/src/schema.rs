//! Describes searchable entities: their fields, the types of these, and where a store finds them.

use std::borrow::Cow;

use tidemill_identity::Permission;

/// A kind of item that can be searched.
#[derive(Debug)]
pub struct Entity {
    /// The name in the API's paths.
    pub name: &'static str,
    /// The tag of its routes in the OpenAPI document.
    pub tag: &'static str,
    /// The permission to read it.
    pub permission: Permission,
    /// The field by which one item is fetched; `None` if there is no such route.
    pub id: Option<&'static str>,
    /// The same entity with whole values and further fields, for a single item; `None` if it has the same fields.
    pub detailed: Option<&'static Entity>,
    /// All fields, in the order in which items have them.
    pub fields: &'static [Field],
    /// The SQL `FROM` clause, in which the entity's own table is `t`.
    pub from: &'static str,
    /// The unique field that breaks ties.
    pub key: &'static Field,
    /// Whether every partition has the same items.
    pub is_deployed: bool,
    /// Values of the field `state` that only items of running instances have.
    pub running_states: &'static [i64],
}

impl Entity {
    /// Defaults for entities of processes, and for lists in memory.
    pub const DEFAULT: Self = Self::with_fields(&[]);

    /// An entity that only has fields.
    pub const fn with_fields(fields: &'static [Field]) -> Self {
        const ROW: Field = key("", "t.key");
        let permission = Permission::ProcessRead;
        Self {
            name: "",
            tag: "",
            permission,
            id: None,
            detailed: None,
            fields,
            from: "",
            key: &ROW,
            is_deployed: false,
            running_states: &[],
        }
    }

    /// The noun for one item, such as `process instance`.
    pub fn singular(&self) -> String {
        match self.name {
            "decision-requirements" => "decision requirements graph".to_owned(),
            "audit-logs" => "audit log entry".to_owned(),
            name => name.trim_end_matches('s').replace('-', " "),
        }
    }

    /// [`Self::singular`] with its indefinite article.
    pub(crate) fn with_article(&self) -> String {
        let article = if self.name.starts_with(['a', 'e', 'i', 'o']) { "an" } else { "a" };
        format!("{article} {}", self.singular())
    }

    /// Returns the name of a field. In a constant, this fails to compile unless the entity's items have that field.
    pub const fn returned(&self, name: &'static str) -> &'static str {
        let mut fields = self.fields;
        while let [field, rest @ ..] = fields {
            if field.is_returned && field.name.as_bytes().eq_ignore_ascii_case(name.as_bytes()) {
                return field.name;
            }
            fields = rest;
        }
        panic!("the entity has no such field")
    }

    /// The field with this name.
    pub fn field(&self, name: &str) -> Option<&'static Field> {
        self.fields.iter().find(|field| field.name == name)
    }
}

/// The type of a field.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// An integer that clients see as text; 0 for none.
    Key,
    /// Text. If the flag is set, clients see an empty one as null.
    Text(bool),
    /// An integer.
    Integer,
    /// Epoch milliseconds that clients see as a date; 0 for none.
    Date,
    /// A boolean.
    Flag,
    /// An enumeration, stored as a number. 0 means none unless it has a name.
    Choice(&'static [(i64, &'static str)]),
    /// JSON text, and the JSON that an empty text stands for.
    Json(&'static str),
    /// A list of conditions on variables. The SQL has `{}` in the position of each.
    Variables(&'static str),
    /// A constant JSON value.
    Constant(&'static str),
}

impl Kind {
    /// Enumerations are sorted by name. Returns the rank of each number, from 1, unless the numbers have that order already.
    pub fn ranks(self) -> Option<Vec<(i64, i64)>> {
        let Self::Choice(names) = self else { return None };
        let mut names = names.to_vec();
        names.sort_unstable_by_key(|(_, name)| *name);
        (!names.is_sorted()).then(|| names.into_iter().map(|(number, _)| number).zip(1..).collect())
    }

    /// The value that stands for null, if the type has one.
    pub fn null(self) -> Option<crate::Value> {
        match self {
            Self::Text(_) => Some(crate::Value::Text(String::new())),
            Self::Key | Self::Date => Some(crate::Value::Integer(0)),
            Self::Choice(names) if names.iter().all(|(number, _)| *number != 0) => {
                Some(crate::Value::Integer(0))
            }
            _ => None,
        }
    }
}

/// How a filter compares a text for equality.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// By its bytes.
    Plain,
    /// By the JSON value that it spells.
    Json,
    /// It contains the operand, in upper or lower case.
    Phrase,
}

/// A field of an entity.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The name that clients use.
    pub name: &'static str,
    /// Its type.
    pub kind: Kind,
    /// An SQL expression that is never NULL. For a list in memory, the name of the item's property.
    pub source: &'static str,
    /// The SQL expression that conditions test.
    pub filter_source: &'static str,
    /// SQL with `{}` in the position of a condition; empty if the condition stands alone.
    pub within: &'static str,
    /// How conditions compare it.
    pub comparison: Comparison,
    /// Whether items contain it.
    pub is_returned: bool,
    /// Whether a filter may name it.
    pub is_filterable: bool,
    /// Whether a search may be sorted by it.
    pub is_sortable: bool,
    /// Whether it is an argument of a statistic: one plain value at the top level of the filter.
    pub is_parameter: bool,
    /// Whether it is a flag or an enumeration that is 0 for all items of ended instances.
    pub is_of_running: bool,
    /// Whether a filter gives it as a plain list of alternatives. An empty list then does not restrict the search.
    pub is_list: bool,
    /// Whether it is a key that clients see as -1 instead of null if there is none.
    pub has_placeholder: bool,
    /// Whether every item has a value, although the type allows null.
    pub is_required: bool,
}

const fn field(name: &'static str, source: &'static str, kind: Kind) -> Field {
    Field {
        name,
        kind,
        source,
        filter_source: source,
        within: "",
        comparison: Comparison::Plain,
        is_returned: true,
        is_filterable: true,
        is_sortable: true,
        is_parameter: false,
        is_of_running: false,
        is_list: false,
        has_placeholder: false,
        is_required: false,
    }
}

/// A key.
pub const fn key(name: &'static str, source: &'static str) -> Field {
    field(name, source, Kind::Key)
}

/// Text that is null if it is empty.
pub const fn text(name: &'static str, source: &'static str) -> Field {
    field(name, source, Kind::Text(true))
}

/// An integer.
pub const fn integer(name: &'static str, source: &'static str) -> Field {
    field(name, source, Kind::Integer)
}

/// A date.
pub const fn date(name: &'static str, source: &'static str) -> Field {
    field(name, source, Kind::Date)
}

/// A boolean.
pub const fn flag(name: &'static str, source: &'static str) -> Field {
    field(name, source, Kind::Flag)
}

/// An enumeration.
pub const fn choice(
    name: &'static str,
    source: &'static str,
    names: &'static [(i64, &'static str)],
) -> Field {
    field(name, source, Kind::Choice(names))
}

/// JSON that is only returned. `empty` is returned for an empty text.
pub const fn json(name: &'static str, source: &'static str, empty: &'static str) -> Field {
    field(name, source, Kind::Json(empty)).unfilterable().unsortable()
}

/// Conditions on variables. `owner` leads from a condition on the variable `v` to the entity.
pub const fn variables(name: &'static str, owner: &'static str) -> Field {
    field(name, "", Kind::Variables(owner)).hidden()
}

/// A field that clients expect and that this broker has no data for.
pub const fn constant(name: &'static str, json: &'static str) -> Field {
    field(name, "", Kind::Constant(json)).unfilterable().unsortable()
}

/// Joins two lists of fields, which have `COUNT` in all.
pub const fn concat<const COUNT: usize>(first: &[Field], second: &[Field]) -> [Field; COUNT] {
    let mut all = [first[0]; COUNT];
    let (start, end) = all.split_at_mut(first.len());
    start.copy_from_slice(first);
    end.copy_from_slice(second);
    all
}

/// The value of the variable `v`, in a condition on variables.
pub const VARIABLE_VALUE: Field = text("value", "v.value").compared(Comparison::Json);

impl Field {
    /// The SQL expression by which items are sorted.
    pub fn sort_source(&self) -> Cow<'static, str> {
        let Some(ranks) = self.kind.ranks() else { return self.source.into() };
        let cases: String =
            ranks.iter().map(|(number, rank)| format!(" WHEN {number} THEN {rank}")).collect();
        format!("CASE {}{cases} ELSE 0 END", self.source).into()
    }

    /// Sets the comparison.
    pub const fn compared(self, comparison: Comparison) -> Self {
        Self { comparison, ..self }
    }

    /// Only for filters and sorting.
    pub const fn unreturned(self) -> Self {
        Self { is_returned: false, ..self }
    }

    /// Never null.
    pub const fn required(self) -> Self {
        let kind = if matches!(self.kind, Kind::Text(_)) { Kind::Text(false) } else { self.kind };
        Self { kind, is_required: true, ..self }
    }

    /// A list that must contain all entries that a filter names. `within` finds an entry, and `entry` is its value.
    pub const fn all_of(self, within: &'static str, entry: &'static str) -> Self {
        Self { is_filterable: true, ..self.filtered_by(within, entry) }
    }

    /// See [`Self::is_list`].
    pub const fn any_of(self) -> Self {
        Self { is_list: true, ..self }
    }

    /// See [`Self::has_placeholder`].
    pub const fn with_placeholder(self) -> Self {
        Self { has_placeholder: true, ..self }
    }

    /// Only for filters.
    pub const fn hidden(self) -> Self {
        Self { is_returned: false, is_sortable: false, ..self }
    }

    /// See [`Self::is_parameter`].
    pub const fn parameter(self) -> Self {
        Self { is_parameter: true, ..self }
    }

    /// Not for sorting.
    pub const fn unsortable(self) -> Self {
        Self { is_sortable: false, ..self }
    }

    /// Not for filters.
    pub const fn unfilterable(self) -> Self {
        Self { is_filterable: false, ..self }
    }

    /// See [`Self::is_of_running`].
    pub const fn of_running(self) -> Self {
        Self { is_of_running: true, ..self }
    }

    /// Conditions test another expression than the returned one, so that they can use an index.
    pub const fn filtered_by(self, within: &'static str, filter_source: &'static str) -> Self {
        Self { within, filter_source, ..self }
    }

    /// A column of related rows, which `within` finds.
    pub const fn within(self, within: &'static str) -> Self {
        Self { within, ..self.hidden() }
    }
}
