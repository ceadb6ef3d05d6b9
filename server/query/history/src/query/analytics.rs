//! Computes the analytics of a process from rollups, from the blocks that no rollup covers, and from the running instances.
//!
//! The caller's visibility applies to the list of definitions. All other statements are limited to those.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::{Connection, OptionalExtension, Params, params};
use tidemill_search::SearchError;
use tidemill_search::analytics::{Analytics, Durations, Figures, Label, Tally};

use super::archived::{Node, Walk};
use super::reader::search_error;
use super::sources::{Sources, View};
use super::sql::Sql;
use crate::age_slots::{Series, quarter_end};
use crate::analytics::rollup::Rollups;
use crate::analytics::{Collector, Grouping, Models, elapsed_ms, group_name};
use crate::archive::{Selection, Values};
use crate::document::Document;
use crate::limits::{GROUP_VALUE_BYTES_MAX, GROUPED_RUNNING_MAX};
use crate::row::Row;
use crate::running_indexes::{ACTIVE_ELEMENTS, RUNNING_INSTANCES};
use crate::tables::{Element, Instance, state};

/// The cost of reading a rollup, in steps of SQLite.
const STEPS_PER_ROLLUP: u64 = 100;

impl Sources {
    /// Instances that have expired here are not included, because an external store would have to send all of their rows.
    pub fn analytics(&self, request: &Analytics) -> Result<Figures, SearchError> {
        self.include_expired(false);
        let mut figures = Figures::default();
        for view in self.0.iter().filter(|view| request.tenant.as_ref().is_none_or(|it| *it == view.tenant)) {
            let sql =
                "SELECT key, version FROM d.process WHERE process_id = ? AND version = ifnull(?, version)";
            let sql = Sql::new(sql, [request.process_id.clone().into(), request.version.into()]);
            let mut versions = BTreeMap::new();
            view.running.rows(&sql, |row| {
                versions.insert(row.get(0)?, row.get(1)?);
                Ok(true)
            })?;
            let grouping = request.group_by.as_deref().map_or(Grouping::None, Grouping::One);
            let open = view.running.connection();
            let (collector, models) =
                (Collector::new(open, request.period.clone(), grouping), Models::new(open));
            Scan { request, view, open, versions: &versions, collector, models, figures: &mut figures }
                .run()?;
        }
        figures.volume.retain(|time_ms, _| request.period.contains(time_ms));
        Ok(figures)
    }
}

/// Adds the figures of one partition.
struct Scan<'a> {
    request: &'a Analytics,
    view: &'a View,
    /// `open.db`.
    open: &'a Connection,
    /// The selected definitions, by key.
    versions: &'a BTreeMap<i64, i64>,
    collector: Collector<'a>,
    models: Models<'a>,
    figures: &'a mut Figures,
}

fn each_row(
    connection: &Connection,
    sql: &str,
    parameters: impl Params,
    take: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<()>,
) -> rusqlite::Result<()> {
    connection.prepare_cached(sql)?.query_map(parameters, take)?.collect()
}

fn add_running(tally: &mut Tally, age_ms: Option<i64>, target_ms: Option<i64>) {
    tally.running += 1;
    tally.overdue += i64::from(target_ms.is_some() && age_ms > target_ms);
    if let Some(age_ms) = age_ms {
        tally.age.record(age_ms);
    }
}

/// Like [`add_running`], for the stored rows of a series. It counts each range of rows that have the same histogram bucket,
/// quarter hour and overdue status. `take` receives each range's earliest start time and row count.
fn add_series(
    (open, series): (&Connection, &Series),
    tally: &mut Tally,
    (now_ms, target_ms): (i64, Option<i64>),
    mut take: impl FnMut(i64, i64),
) -> rusqlite::Result<()> {
    // The start of these was lost in a gap of the log.
    tally.running += series.count(open, i64::MIN, 0)?.count;
    let mut after_ms = 0;
    while let Some(first_ms) = series.start_after(open, after_ms, 0)? {
        let age_ms = elapsed_ms(first_ms, now_ms).expect("the start is known");
        let exceeded_ms = target_ms.filter(|it| age_ms > *it);
        let youngest_ms = Durations::bucket_of(age_ms).max(exceeded_ms.map_or(0, |it| it + 1));
        let sum = series.sum(open, after_ms, quarter_end(first_ms).min(first_ms + age_ms - youngest_ms))?;
        let since_end_ms = age_ms - (sum.last_ms - first_ms);
        tally.running += sum.count;
        tally.overdue += exceeded_ms.map_or(0, |_| sum.count);
        tally.age.record_many(
            age_ms,
            sum.count,
            since_end_ms.saturating_mul(sum.count).saturating_add(sum.age_ms),
        );
        take(first_ms, sum.count);
        after_ms = sum.last_ms;
    }
    Ok(())
}

impl Scan<'_> {
    fn run(mut self) -> Result<(), SearchError> {
        let (view, period) = (self.view, &self.request.period);
        let column = |name, values| Selection::column(Instance::TABLE, name, values);
        let in_period =
            ["started", "ended"].map(|name| column(name, Values::Range(period.start, period.end - 1)));
        let own = column("definition", Values::of(self.versions.keys().copied()));
        let selection = Selection::All(vec![own, Selection::Any(in_period.into())]);
        let definitions = self.versions.keys().copied().collect();
        let visit = &mut |node: Node<'_>, definitions: &BTreeSet<i64>| match node {
            Node::Rollups(rollups) => self.add_rollups(&rollups, definitions),
            Node::Block(segment, number) => {
                let added = segment
                    .block(number)
                    .and_then(|block| self.collector.add_block(block, |it| definitions.contains(&it)));
                added.map(|()| BTreeSet::new()).map_err(search_error)
            }
        };
        Walk { view, selection: &selection, reads_figures: true, visit }.run(&definitions)?;
        for (_, document) in view.catalog.finished().filter(|(_, document)| selection.has_document(document))
        {
            self.collector.add_document(document).map_err(search_error)?;
        }
        self.add_unarchived().map_err(search_error)?;
        for (_, collected) in self.collector.take() {
            self.figures.add(&collected.figures);
            collected.groups.values().for_each(|groups| self.figures.groups.add(groups));
        }
        for definition in self.versions.keys() {
            self.add_stored(*definition).and_then(|()| self.add_labels(*definition)).map_err(search_error)?;
        }
        for document in view.recent_documents() {
            self.add_recent(document).map_err(search_error)?;
        }
        self.figures.instances.overdue +=
            view.overdue_counts(self.versions.keys().copied())?.values().sum::<i64>();
        Ok(())
    }

    /// Returns the definitions whose rollup cannot be used, because the period starts or ends in it.
    fn add_rollups(
        &mut self,
        rollups: &Rollups<'_>,
        definitions: &BTreeSet<i64>,
    ) -> Result<BTreeSet<i64>, SearchError> {
        let (mut unread, Analytics { period, group_by, .. }) = (BTreeSet::new(), self.request);
        for definition in rollups.definitions.iter().copied().filter(|it| definitions.contains(it)) {
            self.view.limits.charge(STEPS_PER_ROLLUP)?;
            let rollup = rollups.figures(definition).map_err(search_error)?;
            let Figures { instances, volume, .. } = &rollup.figures;
            let finished: i64 = volume.range(period.clone()).map(|(_, it)| it.completed + it.canceled).sum();
            if finished == 0 {
                for (time_ms, volume) in volume.range(period.clone()) {
                    self.figures.volume_at(*time_ms).started += volume.started;
                }
            } else if finished == instances.completed + instances.canceled
                && group_by.iter().all(|it| rollup.covers(it))
            {
                self.figures.add(&rollup.figures);
                if let Some(name) = group_by {
                    self.figures.groups.add(&rollups.groups(definition, name).map_err(search_error)?);
                }
            } else {
                unread.insert(definition);
            }
        }
        if self.figures.groups.has_overflowed { Err(self.request.too_many_groups()) } else { Ok(unread) }
    }

    /// The value of the grouping variable in `open.db`. A long one is cut, but stays too long for a group of its own.
    fn stored_value(&self, instance: i64) -> rusqlite::Result<Option<String>> {
        let sql = "SELECT substr(value, 1, ?3 + 1) FROM main.variable INDEXED BY variable_by_0
                   WHERE instance = ?1 AND scope = ?1 AND name = ?2";
        let parameters = params![instance, self.request.group_by, GROUP_VALUE_BYTES_MAX as i64];
        self.open.prepare_cached(sql)?.query_row(parameters, |row| row.get(0)).optional()
    }

    /// Adds the finished instances that were too large for the archive.
    fn add_unarchived(&mut self) -> rusqlite::Result<()> {
        each_row(self.open, "SELECT * FROM main.instance WHERE ended > 0", [], |row| {
            let instance = Instance::take(row)?;
            if self.versions.contains_key(&instance.definition) {
                self.collector.add_instance(&instance)?;
                let sql = "SELECT * FROM main.element WHERE instance = ? ORDER BY key";
                each_row(self.open, sql, [instance.key], |row| {
                    self.collector.add_element(&Element::take(row)?)
                })?;
                if let Some(name) = &self.request.group_by
                    && let Some(json) = self.stored_value(instance.key)?
                {
                    self.collector.add_variable(instance.key, name, &json);
                }
            }
            Ok(())
        })
    }

    fn add_instance(&mut self, started_ms: i64, value: Option<&str>) {
        let age_ms = elapsed_ms(started_ms, self.view.running.now_ms);
        add_running(&mut self.figures.instances, age_ms, None);
        if started_ms > 0 {
            self.figures.volume_at(started_ms).started += 1;
        }
        if let Some(group) = value.and_then(|json| self.figures.groups.of(&group_name(json))) {
            add_running(group, age_ms, None);
        }
    }

    /// Adds the running instances of a definition in `open.db`. Without groups, this reads only slots and indexes.
    fn add_stored(&mut self, definition: i64) -> rusqlite::Result<()> {
        let (model, open, now_ms) = (self.models.get(definition)?, self.open, self.view.running.now_ms);
        each_row(open, "SELECT element_id, running FROM main.now WHERE definition = ?", [definition], |row| {
            let (series, count) = (Series { definition, element_id: row.get(0)? }, row.get::<_, i64>(1)?);
            let element_id = &series.element_id;
            if element_id.is_empty() {
                self.figures.has_ungrouped |= self.figures.instances.running + count > GROUPED_RUNNING_MAX;
                if self.request.group_by.is_none() || self.figures.has_ungrouped {
                    let mut tally = std::mem::take(&mut self.figures.instances);
                    let add_volume = |time_ms, count| self.figures.volume_at(time_ms).started += count;
                    add_series((open, &series), &mut tally, (now_ms, None), add_volume)?;
                    self.figures.instances = tally;
                    return Ok(());
                }
                let sql = format!("SELECT started, key FROM {RUNNING_INSTANCES}");
                return each_row(open, &sql, [definition], |row| {
                    let value = self.stored_value(row.get(1)?)?;
                    row.get(0).map(|started_ms| self.add_instance(started_ms, value.as_deref()))
                });
            }
            let mut first = open.prepare_cached(&format!("SELECT element_type FROM {ACTIVE_ELEMENTS}"))?;
            let Some(element_type) =
                first.query_row((definition, element_id), |row| row.get(0)).optional()?
            else {
                return Ok(());
            };
            let (tally, target_ms) =
                (self.figures.step(element_id, element_type), model.target_ms(element_id));
            add_series((open, &series), tally, (now_ms, target_ms), |_, _| ())
        })
    }

    fn add_recent(&mut self, document: &Document) -> rusqlite::Result<()> {
        let Some(instance) =
            document.instances.first().filter(|it| self.versions.contains_key(&it.definition))
        else {
            return Ok(());
        };
        let find = |name| document.variables.iter().find(|it| it.scope == instance.key && it.name == name);
        self.add_instance(
            instance.started,
            self.request.group_by.as_ref().and_then(find).map(|it| &*it.value),
        );
        let model = self.models.get(instance.definition)?;
        for element in document.elements.iter().filter(|it| it.state == state::ACTIVE && !it.is_body()) {
            let (id, age_ms) = (&element.element_id, elapsed_ms(element.started, self.view.running.now_ms));
            add_running(self.figures.step(id, element.element_type), age_ms, model.target_ms(id));
        }
        Ok(())
    }

    fn add_labels(&mut self, definition: i64) -> rusqlite::Result<()> {
        let (model, version) = (self.models.get(definition)?, self.versions[&definition]);
        let sql =
            "SELECT '', NULL UNION ALL SELECT element_id, name FROM d.element_name WHERE definition = ?1
                   UNION ALL SELECT element_id, NULL FROM d.duration_target WHERE definition = ?1";
        each_row(self.open, sql, [definition], |row| {
            let id: String = row.get(0)?;
            self.figures.label(&id, &Label { version, name: row.get(1)?, target_ms: model.target_ms(&id) });
            Ok(())
        })
    }
}
