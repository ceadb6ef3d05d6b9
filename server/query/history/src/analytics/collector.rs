//! Computes the figures of finished instances from their rows.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::rc::Rc;

use rusqlite::Connection;
use tidemill_record::BpmnElementType;
use tidemill_search::analytics::{Figures, Groups, OTHER_VALUES, Tally, entry};

use super::Models;
use super::members::{Member, Members};
use crate::archive::{Block, Chunk, Columns, column_number, reference_of};
use crate::database::corruption;
use crate::document::Document;
use crate::draft::KeyMap;
use crate::limits::{GROUP_VALUE_BYTES_MAX, ROLLUP_VARIABLES_MAX};
use crate::row::{Row, Text};
use crate::tables::{Element, Instance, Variable, state, table_number};
use crate::values;

/// The time from a start to an end; `None` if the start was lost in a gap of the log. The clock may have been set back.
pub fn elapsed_ms(started_ms: i64, ended_ms: i64) -> Option<i64> {
    (started_ms > 0).then(|| ended_ms.saturating_sub(started_ms).max(0))
}

/// The name of the group to which a value belongs.
pub fn group_name(json: &str) -> Cow<'_, str> {
    if json.len() > GROUP_VALUE_BYTES_MAX || json.starts_with(['[', '{']) {
        return OTHER_VALUES.into();
    }
    values::canonical(json)
}

/// The variables by which instances are grouped.
#[derive(Clone, Copy, PartialEq)]
pub enum Grouping<'a> {
    None,
    One(&'a str),
    /// The first [`ROLLUP_VARIABLES_MAX`] of each definition.
    All,
}

/// The figures of one definition.
pub struct Collected {
    pub figures: Figures,
    /// By the name of the variable.
    pub groups: BTreeMap<String, Groups>,
    /// Whether there were more variables than those.
    pub has_more_variables: bool,
}

/// The figures of one definition, while instances are added.
#[derive(Default)]
struct Collecting {
    figures: Figures,
    variables: hashbrown::HashMap<Text, Members>,
    has_more_variables: bool,
}

/// The result of a process instance or an element instance.
#[derive(Clone, Copy)]
pub struct Ending {
    is_completed: bool,
    /// `None` unless it has completed and its start is known.
    duration_ms: Option<i64>,
    is_late: bool,
}

impl Ending {
    fn new(state: i64, times: Range<i64>, target_ms: Option<i64>) -> Self {
        let is_completed = state == state::COMPLETED;
        let duration_ms = elapsed_ms(times.start, times.end).filter(|_| is_completed);
        Self { is_completed, duration_ms, is_late: target_ms.is_some() && duration_ms > target_ms }
    }

    pub fn add_to(self, tally: &mut Tally) {
        tally.completed += i64::from(self.is_completed);
        tally.canceled += i64::from(!self.is_completed);
        tally.late += i64::from(self.is_late);
        if let Some(duration_ms) = self.duration_ms {
            tally.duration.record(duration_ms);
        }
    }
}

/// An instance whose rows are being read.
struct Current {
    definition: i64,
    member: Member,
}

/// Takes instances, then their elements in the order of their keys, and then their variables.
pub struct Collector<'a> {
    models: Models<'a>,
    /// An instance that has finished outside of it counts only as started.
    period: Range<i64>,
    grouping: Grouping<'a>,
    current: KeyMap<Current>,
    /// The event sub-processes of the current instances that are not in a sub-process.
    event_scopes: HashSet<i64>,
    /// By definition.
    collected: KeyMap<Collecting>,
}

/// The columns that the figures depend on, in any table.
const COLUMNS: [&str; 11] = [
    "key",
    "instance",
    "definition",
    "state",
    "started",
    "ended",
    "element_id",
    "element_type",
    "scope",
    "name",
    "value",
];

fn rows<'b, R: Row>(block: &'b mut Block<'_>) -> rusqlite::Result<&'b Chunk> {
    let table = table_number(R::TABLE).expect("a table of instances");
    block.chunk(table, Columns::named(table, COLUMNS))
}

impl<'a> Collector<'a> {
    /// `definitions` is as for [`Models::new`].
    pub fn new(definitions: &'a Connection, period: Range<i64>, grouping: Grouping<'a>) -> Self {
        let (current, event_scopes, collected) = Default::default();
        Self { models: Models::new(definitions), period, grouping, current, event_scopes, collected }
    }

    /// Adds the instances of the selected definitions in a block.
    pub fn add_block(
        &mut self,
        mut block: Block<'_>,
        is_selected: impl Fn(i64) -> bool,
    ) -> rusqlite::Result<()> {
        self.current.clear();
        self.event_scopes.clear();
        let chunk = rows::<Instance>(&mut block)?;
        for row in 0..chunk.row_count() {
            let instance = Instance::from_cells(chunk.cells(row))?;
            if is_selected(instance.definition) {
                self.add_instance(&instance)?;
            }
        }
        if self.current.is_empty() {
            return Ok(());
        }
        let chunk = rows::<Element>(&mut block)?;
        for (row, owner) in chunk.owners().iter().enumerate() {
            if self.current.contains_key(owner) {
                self.add_element(&Element::from_cells(chunk.cells(row))?)?;
            }
        }
        if self.grouping == Grouping::None {
            return Ok(());
        }
        let chunk = rows::<Variable>(&mut block)?;
        let [scope, name, value] = ["scope", "name", "value"]
            .map(|it| column_number(chunk.table, it).expect("a column of variables"));
        for (row, scope) in chunk.integers(scope).iter().enumerate() {
            let text = |column: usize| chunk.columns[column].get(row).as_str().map_err(corruption);
            if self.current.contains_key(scope) {
                // A large value gets no group of its own, like a list.
                let json =
                    if reference_of(chunk.columns[value].get(row)).is_some() { "[]" } else { text(value)? };
                self.add_variable(*scope, text(name)?, json);
            }
        }
        Ok(())
    }

    /// Adds a finished instance in memory.
    pub fn add_document(&mut self, document: &Document) -> rusqlite::Result<()> {
        document.instances.iter().try_for_each(|instance| self.add_instance(instance))?;
        document.elements.iter().try_for_each(|element| self.add_element(element))?;
        document.variables.iter().for_each(|it| self.add_variable(it.scope, &it.name, &it.value));
        Ok(())
    }

    pub fn add_instance(&mut self, instance: &Instance) -> rusqlite::Result<()> {
        let &Instance { key, definition, state, started, ended, .. } = instance;
        let figures = &mut self.collected.entry(definition).or_default().figures;
        if started > 0 {
            figures.volume_at(started).started += 1;
        }
        if self.period.contains(&ended) {
            let ending = Ending::new(state, started..ended, self.models.get(definition)?.target_ms(""));
            ending.add_to(&mut figures.instances);
            let volume = figures.volume_at(ended);
            volume.completed += i64::from(ending.is_completed);
            volume.canceled += i64::from(!ending.is_completed);
            volume.timed += i64::from(ending.duration_ms.is_some());
            volume.duration_ms = volume.duration_ms.saturating_add(ending.duration_ms.unwrap_or(0));
            self.current
                .insert(key, Current { definition, member: Member { ending, outcomes: Rc::default() } });
        }
        Ok(())
    }

    pub fn add_element(&mut self, element: &Element) -> rusqlite::Result<()> {
        let Some(instance) = self.current.get_mut(&element.instance) else { return Ok(()) };
        let model = self.models.get(element.definition)?;
        // The steps before a migration from another process belong to that process, which the caller may not be able to read.
        let is_foreign = element.definition != instance.definition
            && model.process_id != self.models.get(instance.definition)?.process_id;
        if is_foreign || element.is_body() {
            return Ok(());
        }
        let (id, figures) =
            (&element.element_id, &mut self.collected.entry(instance.definition).or_default().figures);
        Ending::new(element.state, element.started..element.ended, model.target_ms(id))
            .add_to(figures.step(id, element.element_type));
        let is_outermost = || element.scope == element.instance || self.event_scopes.contains(&element.scope);
        if element.element_type == BpmnElementType::EventSubProcess as i64 && is_outermost() {
            self.event_scopes.insert(element.key);
        } else if element.element_type == BpmnElementType::EndEvent as i64
            && is_outermost()
            && !instance.member.outcomes.contains(id)
        {
            *entry(&mut figures.instances.outcomes, id) += 1;
            Rc::make_mut(&mut instance.member.outcomes).push(id.clone());
        }
        Ok(())
    }

    /// Adds a variable that is in the scope of the process.
    pub fn add_variable(&mut self, instance: i64, name: &str, json: &str) {
        let is_grouped = self.grouping == Grouping::All || self.grouping == Grouping::One(name);
        let Some(instance) = self.current.get(&instance).filter(|_| is_grouped) else { return };
        let collected = self.collected.entry(instance.definition).or_default();
        if let Some(members) = collected.variables.get_mut(name) {
            members.add(json, &instance.member);
        } else if collected.variables.len() < ROLLUP_VARIABLES_MAX {
            collected.variables.entry(name.into()).or_default().add(json, &instance.member);
        } else {
            collected.has_more_variables = true;
        }
    }

    /// Takes the figures of each definition.
    pub fn take(&mut self) -> impl Iterator<Item = (i64, Collected)> + use<> {
        std::mem::take(&mut self.collected).into_iter().map(|(definition, own)| {
            let groups = own
                .variables
                .into_iter()
                .map(|(name, members)| (name.into(), members.into_groups()))
                .collect();
            (
                definition,
                Collected { figures: own.figures, groups, has_more_variables: own.has_more_variables },
            )
        })
    }
}
