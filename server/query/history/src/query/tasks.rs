//! Plans searches for the tasks of certain people with the [index of parties](crate::task_index).
//!
//! The plan only chooses which parts of the index are read. The query's own SQL still decides which tasks are returned.

use std::collections::BTreeMap;

use tidemill_record::task_pattern::{Relation, TaskPattern};
use tidemill_search::entity::USER_TASKS;
use tidemill_search::{Condition, Field, Kind, Query, SearchError, TaskViewer, Test, Value, Visibility};

use super::pruning::operands;
use super::reader::Reader;
use super::sql::Sql;
use super::ties::distinct;
use crate::archive::{Selection, Values};
use crate::row::Row;
use crate::tables::UserTask;
use crate::task_index::{HAS_DUE_DATE, IS_ASSIGNED, STATE_SHIFT, party};

/// Sets of classes, as bits.
#[derive(Clone, Copy, Default)]
struct Classes {
    /// The classes that must be read.
    possible: u64,
    /// The classes in which every task matches.
    certain: u64,
}

impl Classes {
    const ALL: Self = Self { possible: !0, certain: !0 };
    const UNKNOWN: Self = Self { possible: !0, certain: 0 };

    fn exactly(has_class: impl Fn(i64) -> bool) -> Self {
        let bits = (0..64).filter(|class| has_class(*class)).map(|class| 1_u64 << class).sum();
        Self { possible: bits, certain: bits }
    }

    fn and(self, other: Self) -> Self {
        Self { possible: self.possible & other.possible, certain: self.certain & other.certain }
    }

    fn or(self, other: Self) -> Self {
        Self { possible: self.possible | other.possible, certain: self.certain | other.certain }
    }
}

/// The parts of the index that together have all matches of a condition.
#[derive(Default)]
struct Cover {
    parties: BTreeMap<String, Classes>,
    /// The matches that need not belong to any of these parties. The index is of no use if there are any.
    anyone: Classes,
}

impl Cover {
    fn anyone(anyone: Classes) -> Self {
        Self { parties: BTreeMap::new(), anyone }
    }

    fn named<'a>(relation: Relation, names: impl Iterator<Item = &'a str>, classes: Classes) -> Self {
        Self {
            parties: names.map(|name| (party(relation, name), classes)).collect(),
            anyone: Classes::default(),
        }
    }

    fn or(mut self, other: Self) -> Self {
        for (party, classes) in other.parties {
            let own = self.parties.entry(party).or_default();
            *own = own.or(classes);
        }
        Self { anyone: self.anyone.or(other.anyone), ..self }
    }

    /// A task that must belong to a party of each side is found through that of `self`.
    fn and(mut self, mut other: Self) -> Self {
        let possible = other.parties.values().fold(other.anyone, |all, it| all.or(*it)).possible;
        for (party, own) in &mut self.parties {
            let certain = other.anyone.or(other.parties.get(party).copied().unwrap_or_default()).certain;
            *own = own.and(Classes { possible, certain });
        }
        other.parties.values_mut().chain([&mut other.anyone]).for_each(|it| *it = it.and(self.anyone));
        Self { anyone: Classes::default(), ..self }.or(other)
    }

    fn of_condition(condition: &Condition) -> Self {
        let (field, test) = match condition {
            Condition::All(all) => {
                return all.iter().map(Self::of_condition).fold(Self::anyone(Classes::ALL), Self::and);
            }
            Condition::Any(any) => return any.iter().map(Self::of_condition).fold(Self::default(), Self::or),
            Condition::Variable(..) => return Self::anyone(Classes::UNKNOWN),
            Condition::Is(field, test) => (field, test),
        };
        if let Some((relation, names)) = named_parties(field, test) {
            return Self::named(relation, names.into_iter(), Classes::ALL);
        }
        let with_bit = |bit: i64, is_set: bool| Classes::exactly(|class| (class & bit != 0) == is_set);
        Self::anyone(match (field.name, test, operands(test)) {
            ("state", _, Some(states)) => {
                Classes::exactly(|it| states.contains(&Value::Integer(it >> STATE_SHIFT)))
            }
            ("assignee", Test::Exists(exists), _) => with_bit(IS_ASSIGNED, *exists),
            ("dueDate", Test::Exists(exists), _) => with_bit(HAS_DUE_DATE, *exists),
            _ => Classes::UNKNOWN,
        })
    }

    fn of_viewer(viewer: &TaskViewer) -> Self {
        let of_pattern = |TaskPattern { process, relation }: TaskPattern<'_>| {
            let classes = if process == "*" { Classes::ALL } else { Classes::UNKNOWN };
            relation.map_or(Self::anyone(classes), |it| Self::named(it, names_of(viewer, it), classes))
        };
        viewer.patterns.iter().map(|it| of_pattern(TaskPattern::parse(it))).fold(Self::default(), Self::or)
    }
}

fn names_of(viewer: &TaskViewer, relation: Relation) -> impl Iterator<Item = &str> {
    let names = if relation == Relation::CandidateGroups {
        &viewer.groups
    } else {
        std::slice::from_ref(&viewer.name)
    };
    names.iter().map(String::as_str)
}

/// The parties of which a test requires one.
pub fn named_parties<'t>(field: &Field, test: &'t Test) -> Option<(Relation, Vec<&'t str>)> {
    let relation = match field.name {
        "assignee" => Relation::Assignee,
        "candidateUser" => Relation::CandidateUsers,
        "candidateGroup" => Relation::CandidateGroups,
        _ => return None,
    };
    let names = operands(test)?.iter().map(|it| it.as_text().filter(|name| !name.is_empty()));
    Some((relation, names.collect::<Option<_>>()?))
}

/// The recent or archived instances that may have a task of one of these parties.
pub fn selection<'a>(relation: Relation, names: impl Iterator<Item = &'a str>) -> Selection {
    let (column, values) = match relation {
        Relation::Assignee => ("assignee", Values::Texts(names.map(Into::into).collect())),
        Relation::CandidateUsers => ("candidate_users", Values::listing(names)),
        Relation::CandidateGroups => ("candidate_groups", Values::listing(names)),
    };
    Selection::column(UserTask::TABLE, column, values)
}

/// The recent or archived instances that may have a task that the caller can read.
pub fn visible_to(viewer: &TaskViewer) -> Selection {
    let relations = viewer.patterns.iter().map(|pattern| TaskPattern::parse(pattern).relation);
    let Some(relations) = relations.collect::<Option<Vec<_>>>() else { return Selection::EVERYTHING };
    let used = Relation::ALL.into_iter().filter(|it| relations.contains(it));
    Selection::Any(used.map(|it| selection(it, names_of(viewer, it))).collect())
}

/// The tasks of one party in one class.
pub struct Slice {
    party: String,
    class: i64,
    /// Whether all of them match the query.
    is_certain: bool,
}

/// Makes a statement about tasks read them in the order of an index of `source`. SQLite flattens the subquery.
fn driven_by(sql: &Sql, source: &str, condition: Sql) -> Sql {
    let columns = UserTask::COLUMNS.iter().map(|(name, _)| {
        format!("{}.{name}", if ["key", "created", "priority", "due"].contains(name) { "x" } else { "u" })
    });
    let (before, after) = sql.text.split_once(" FROM user_task t").expect("it is about tasks");
    assert!(!before.contains('?'), "the parameters of the condition are the first ones");
    let text = format!(
        "{before} FROM (SELECT {} FROM {source} x CROSS JOIN user_task u ON u.key = x.key WHERE {}) t{}",
        Vec::from_iter(columns).join(", "),
        condition.text,
        after.trim_start_matches(" NOT INDEXED")
    );
    Sql::new(text, condition.parameters.into_iter().chain(sql.parameters.clone()))
}

/// Makes a statement scan all tasks in the requested order, also through a view, for which no index can be named.
pub fn scan_in_order(sql: &Sql) -> Sql {
    driven_by(sql, "main.user_task", Sql::new("1", []))
}

impl Slice {
    /// Limits a statement about tasks to this slice.
    pub fn restrict(&self, sql: &Sql) -> Sql {
        let condition =
            Sql::new("x.party = ? AND x.class = ?", [self.party.clone().into(), self.class.into()]);
        driven_by(sql, "task_party", condition)
    }

    /// The statement for the keys of the matches. `matching` is that of the whole query.
    pub fn keys(&self, matching: &Sql) -> Sql {
        if !self.is_certain {
            return self.restrict(matching);
        }
        let sql = "SELECT key FROM task_party WHERE party = ? AND class = ?";
        Sql::new(sql, [self.party.clone().into(), self.class.into()])
    }
}

/// Whether a condition usually leaves fewer tasks than a party has, and has an index of its own.
fn is_selective(condition: &Condition) -> bool {
    match condition {
        Condition::Is(field, test) => {
            matches!((field.kind, field.source), (Kind::Key, "t.key" | "t.instance"))
                && operands(test).is_some()
        }
        Condition::Variable(..) => true,
        _ => false,
    }
}

/// The slices of `open.db` that have all matches; `None` if the index does not suit the query. A task can be in several.
pub fn slices(query: &Query, reader: &Reader) -> Result<Option<Vec<Slice>>, SearchError> {
    if query.entity.name != USER_TASKS.name || query.filter.conjuncts().iter().any(is_selective) {
        return Ok(None);
    }
    let cover = Cover::of_condition(&query.filter).and(match &reader.limits.visibility {
        None => Cover::anyone(Classes::ALL),
        Some(Visibility::Tasks(viewer)) => Cover::of_viewer(viewer),
        Some(_) => Cover::anyone(Classes::UNKNOWN),
    });
    if cover.anyone.possible != 0 {
        return Ok(None);
    }
    let mut slices = Vec::new();
    for (party, Classes { possible, certain }) in cover.parties {
        reader.rows(
            &distinct("task_party", "class", &Sql::new("t.party = ?", [party.clone().into()])),
            |row| {
                let class: i64 = row.get(0)?;
                if (0..64).contains(&class) && possible >> class & 1 == 1 {
                    slices.push(Slice { party: party.clone(), class, is_certain: certain >> class & 1 == 1 });
                }
                Ok(true)
            },
        )?;
    }
    // They are the cheapest to count.
    slices.sort_by_key(|slice| !slice.is_certain);
    Ok(Some(slices))
}
