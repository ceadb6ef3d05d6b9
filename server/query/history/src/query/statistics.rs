//! Computes the aggregates of statistics in SQL. [`Statistic`] documents their names and numbers.

use rusqlite::types::Value;
use tidemill_search::analytics::Figures;
use tidemill_search::entity::{JOBS, MESSAGE_SUBSCRIPTIONS, PROCESS_INSTANCES, VARIABLES};
use tidemill_search::responses::{SequenceFlow, SequenceFlows};
use tidemill_search::{
    Aggregates, Condition, Coverage, HOUR_MS, JobStatistic, Query, Response, SearchError, Statistic,
    TimeSpan, Usage, Visibility, add_to, rows_of,
};

use super::archived::Digested;
use super::pruning::{Tier, of_filter, of_query};
use super::sources::{Sources, View};
use super::sql::{Sql, condition};
use super::ties::distinct;
use crate::analytics::digest::{self, Shape};
use crate::archive::{Selection, Values};
use crate::tables::BODY;
use crate::tables::subscription_kind::REPEATING;
use crate::tables::subscription_state::{CREATED, MIGRATED};

const RUNNING: &str = "SELECT ifnull(p.process_id, ''), tenant(), CAST(t.definition AS TEXT),
                         ifnull(p.name, ''), CAST(ifnull(p.version, 0) AS TEXT), t.running - t.stopped, t.stopped
                       FROM now t LEFT JOIN d.process p ON p.key = t.definition
                       WHERE t.element_id = '' AND t.running > 0";

const DURATIONS: &str =
    "sum(c.activated), sum(c.completed), sum(c.terminated), sum(c.incidents), sum(c.total_ms)
                         FROM count c WHERE c.definition = ?1 AND c.hour >= ?2";

/// In the statement for [`Sources::sum_digested`]: the number of rows that a row stands for.
const COUNT: &str = "@count";
/// Created, completed and failed jobs in a time span, which is bound three times.
const JOB_COUNTS: &str = "sum(@count * (t.created >= ? AND t.created < ?)),
    sum(@count * (t.state = 2 AND t.ended >= ? AND t.ended < ?)),
    sum(@count * (t.state IN (4, 6, 12) AND t.updated >= ? AND t.updated < ?))";

/// `start`, then a filter, then `end`.
fn filtered(mut start: Sql, filter: &Condition, end: &str) -> Sql {
    start.append(&condition(filter));
    start.append(&Sql::new(end, []));
    start
}

/// Selects nothing outside of `open.db`, which has the counters and all instances with open incidents.
#[allow(clippy::unnecessary_wraps, reason = "it has the signature of a selection")]
fn running(_: &View, _: Tier) -> Result<Selection, SearchError> {
    Ok(Selection::NOTHING)
}

/// Counts elements by their state. The items of a multi-instance activity count instead of its body.
fn elements(condition: &str) -> String {
    format!(
        "SELECT t.element_id, sum(t.state = 0 AND t.incidents = 0), sum(t.state = 2), sum(t.state = 0 AND t.incidents > 0),
           sum(t.state = 1) FROM element t WHERE (t.element_type <> {BODY} OR t.incidents > 0) AND {condition}"
    )
}

impl Sources {
    pub fn aggregate(&self, statistic: &Statistic, query: &Query) -> Result<Aggregates, SearchError> {
        match *statistic {
            Statistic::ByProcess | Statistic::ByVersion(_) => self.sum(running, 5, &[Sql::new(RUNNING, [])]),
            Statistic::ByError => {
                let sql = "SELECT CAST(message_hash AS TEXT), message, count(DISTINCT instance) FROM incident
                           WHERE state = 0 GROUP BY message_hash, message";
                self.sum(running, 2, &[Sql::new(sql, [])])
            }
            Statistic::ByDefinition(hash) => {
                let sql = "SELECT ifnull(p.process_id, ''), CAST(t.definition AS TEXT), ifnull(p.name, ''),
                             CAST(ifnull(p.version, 0) AS TEXT), tenant(), count(DISTINCT t.instance)
                           FROM incident t LEFT JOIN d.process p ON p.key = t.definition
                           WHERE t.state = 0 AND t.message_hash = ? GROUP BY t.definition";
                self.sum(running, 5, &[Sql::new(sql, [hash.into()])])
            }
            // Without a filter, the counters include ended instances that were not stored.
            Statistic::Elements(key) if query.filter.is_empty() => {
                let active = "SELECT element_id, running - stopped, 0, stopped, 0 FROM now
                               WHERE definition = ? AND element_id <> ''";
                let ended = "SELECT c.element_id, 0, sum(c.terminated), 0, sum(c.completed) FROM count c
                             LEFT JOIN d.process p ON p.key = c.definition
                             WHERE c.definition = ? AND c.element_id <> ifnull(p.process_id, '') GROUP BY c.element_id";
                self.sum(running, 1, &[active, ended].map(|sql| Sql::new(sql, [key.into()])))
            }
            Statistic::Elements(key) => {
                let from = PROCESS_INSTANCES.from;
                let sql =
                    elements(&format!("t.definition = ? AND t.instance IN (SELECT t.key FROM {from} WHERE "));
                let own = Selection::column("element", "definition", Values::of([key]));
                self.sum(
                    |view, tier| Ok(Selection::All(vec![own.clone(), of_query(query, view, tier)?])),
                    1,
                    &[filtered(Sql::new(sql, [key.into()]), &query.filter, ") GROUP BY t.element_id")],
                )
            }
            Statistic::Durations { definition, since_ms } => {
                let elements = format!("SELECT 'element', c.element_id, {DURATIONS} GROUP BY c.element_id");
                // Counts that are older than the retention period are summed up at hour 0.
                let hours = format!(
                    "SELECT 'hour', CAST(c.hour AS TEXT), {DURATIONS}
                       AND c.element_id = (SELECT process_id FROM d.process WHERE key = ?1) GROUP BY c.hour"
                );
                let parameters = [definition, since_ms.div_euclid(HOUR_MS)];
                self.sum(
                    running,
                    2,
                    &[elements, hours].map(|sql| Sql::new(sql, parameters.map(Value::Integer))),
                )
            }
            Statistic::VariableNames(key) => {
                let sql = format!("SELECT t.name, 1 FROM {} WHERE t.definition = ? AND ", VARIABLES.from);
                let own = Selection::column("variable", "definition", Values::of([key]));
                let sql = filtered(Sql::new(sql, [key.into()]), &query.filter, " GROUP BY t.name");
                let names = distinct("variable", "name", &Sql::new("t.definition = ?", [key.into()]));
                let stored =
                    Sql::new(format!("SELECT t.name, 1 FROM ({}) t WHERE ", names.text), names.parameters);
                let stored = filtered(stored, &query.filter, "");
                self.sum_digested(
                    |_, _| Ok(own.clone()),
                    1,
                    (&sql, Some(&stored)),
                    &digest::VARIABLES,
                    &|_| true,
                )
            }
            Statistic::Subscriptions => {
                let sql = format!(
                    "SELECT ifnull(p.process_id, ''), tenant(), CAST(t.definition AS TEXT),
                       count(DISTINCT nullif(t.instance, 0)), count(*) FROM {}
                     WHERE (t.state IN ({CREATED}, {MIGRATED}) OR t.kind = {REPEATING}) AND ",
                    MESSAGE_SUBSCRIPTIONS.from
                );
                let open = |view: &View, tier| match tier {
                    Tier::Recent => of_filter(&MESSAGE_SUBSCRIPTIONS, &query.filter, view, tier),
                    Tier::Ended => Ok(Selection::NOTHING),
                };
                self.sum(open, 3, &[filtered(Sql::new(sql, []), &query.filter, " GROUP BY t.definition")])
            }
            Statistic::Jobs(statistic, span) => self.jobs(statistic, span, &query.filter),
            Statistic::Usage(ref usage) => self.usage(usage),
            Statistic::Analytics(_) => unreachable!("analytics have no aggregates"),
        }
    }

    /// Like [`Self::sum`], for a statement that reads only the columns of a digest. See [`Digested`].
    fn sum_digested(
        &self,
        select: impl Fn(&View, Tier) -> Result<Selection, SearchError>,
        name_count: usize,
        (sql, stored): (&Sql, Option<&Sql>),
        shape: &Shape,
        is_uniform: &dyn Fn((i64, i64)) -> bool,
    ) -> Result<Aggregates, SearchError> {
        let [plain, sql] =
            ["1", shape.count].map(|count| Sql::new(sql.text.replace(COUNT, count), sql.parameters.clone()));
        // The view of a caller's tasks needs further columns.
        let is_possible = self.0.iter().all(|view| !matches!(view.visibility(), Some(Visibility::Tasks(_))));
        self.sum_with(
            select,
            name_count,
            [(&plain, is_possible.then_some(&Digested { shape, sql, stored, is_uniform }))],
        )
    }

    /// An assignee counts if the task was open at some time in the period.
    fn usage(&self, &Usage { start_ms, end_ms, .. }: &Usage) -> Result<Aggregates, SearchError> {
        let statements = [
            (&digest::INSTANCES, "started", "'', sum(@count), 0", "parent = 0 AND started BETWEEN ? AND ?"),
            (&digest::DECISIONS, "evaluated", "'', 0, sum(@count)", "evaluated BETWEEN ? AND ?"),
            (
                &digest::TASKS,
                "ended",
                "assignee, 0, 0",
                "assignee <> '' AND (ended = 0 OR ended >= ?) AND created <= ?",
            ),
        ];
        let mut total = Aggregates::new();
        for (shape @ &Shape { table, .. }, time, columns, condition) in statements {
            let sql = format!("SELECT tenant(), {columns} FROM {table} WHERE {condition} GROUP BY 1, 2");
            let last_ms = if table == "user_task" { i64::MAX } else { end_ms };
            let first_ms = |tier| if tier == Tier::Recent && table == "user_task" { 0 } else { start_ms };
            let archived =
                |_: &View, tier| Ok(Selection::column(table, time, Values::Range(first_ms(tier), last_ms)));
            let (sql, is_uniform) = (Sql::new(sql, [start_ms.into(), end_ms.into()]), |(first, last)| {
                start_ms <= first && last <= end_ms
            });
            for (names, sums) in self.sum_digested(archived, 2, (&sql, None), shape, &is_uniform)? {
                add_to(&mut total, names, &sums);
            }
        }
        Ok(total)
    }

    fn jobs(
        &self,
        statistic: JobStatistic,
        span: TimeSpan,
        filter: &Condition,
    ) -> Result<Aggregates, SearchError> {
        let TimeSpan { from, to, step_ms } = span;
        let (names, groups, also) = match statistic {
            JobStatistic::Global => ("''", "1", ""),
            JobStatistic::Types => ("t.job_type, t.worker", "1, 2", ""),
            JobStatistic::Workers => ("t.worker", "1", ""),
            JobStatistic::Series => {
                ("CAST((t.created - ?) / ? AS TEXT)", "1", "t.created >= ? AND t.created < ? AND ")
            }
            JobStatistic::Errors => {
                ("t.error_code, t.error_message, t.worker", "1, 2, 3", "t.error_message <> '' AND ")
            }
        };
        let parameters = match statistic {
            JobStatistic::Series => [vec![from, step_ms], [from, to].repeat(4)].concat(),
            _ => [from, to].repeat(3),
        };
        let sql = Sql::new(
            format!(
                "SELECT {names}, {JOB_COUNTS} FROM job t WHERE {also} t.updated >= ? AND t.created <= ? AND "
            ),
            parameters.into_iter().chain([from, to]).map(Value::Integer),
        );
        // A job's last update is not before its creation, nor after its end.
        let in_span = [("updated", Values::Range(from, i64::MAX)), ("created", Values::Range(i64::MIN, to))];
        let in_span =
            Selection::All(in_span.map(|(column, values)| Selection::column("job", column, values)).into());
        let step_of = |time_ms: i64| (statistic == JobStatistic::Series).then(|| (time_ms - from) / step_ms);
        self.sum_digested(
            |view, tier| Ok(Selection::All(vec![in_span.clone(), of_filter(&JOBS, filter, view, tier)?])),
            groups.split(',').count(),
            (&filtered(sql, filter, &format!(" GROUP BY {groups}")), None),
            &digest::JOBS,
            &|(first, last)| from <= first && last < to && step_of(first) == step_of(last),
        )
    }

    pub(super) fn element_counts(&self, instance: i64) -> Result<Response, SearchError> {
        let sql = Sql::new(elements("t.instance = ? GROUP BY t.element_id"), [instance.into()]);
        let own = |_: &View, _| Ok(Selection::column("element", "instance", Values::of([instance])));
        Ok(Response::json(&Statistic::Elements(instance).render(
            self.sum(own, 1, &[sql])?,
            &Figures::default(),
            &Coverage::default(),
        )?))
    }

    pub(super) fn sequence_flows(&self, key: i64) -> Result<Response, SearchError> {
        let sql = "SELECT DISTINCT t.element_id, CAST(t.definition AS TEXT), ifnull(p.process_id, ''),
                     CAST(ifnull((SELECT root FROM instance i WHERE i.key = t.instance), 0) AS TEXT),
                     tenant(), 0
                   FROM flow t LEFT JOIN d.process p ON p.key = t.definition WHERE t.instance = ?";
        let own = |_: &View, _| Ok(Selection::column("flow", "instance", Values::of([key])));
        let flows = rows_of(self.sum(own, 5, &[Sql::new(sql, [key.into()])])?);
        let items = flows.map(|([element, definition, process, root, tenant], [_])| SequenceFlow {
            sequence_flow_id: format!("{key}_{element}"),
            element_id: element,
            process_instance_key: key.to_string(),
            root_process_instance_key: root,
            process_definition_key: definition,
            process_definition_id: process,
            tenant_id: tenant,
        });
        Ok(Response::json(&SequenceFlows { items: items.collect() }))
    }
}
