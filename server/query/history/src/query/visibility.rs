//! Hides data from callers who are limited to some processes, decisions or tasks. Such a caller's connection has views that
//! shadow the tables, so no query has to filter for itself.

use std::borrow::Cow;

use tidemill_record::task_pattern::{Relation, TaskPattern};
use tidemill_search::{TaskViewer, Visibility};

use super::sql::glob;
use crate::tables::TABLES;

/// A condition on an id. Views take no parameters, so the patterns are literals.
fn condition(column: &str, patterns: &[String]) -> String {
    let matches =
        patterns.iter().map(|pattern| format!(" OR {column} GLOB '{}'", glob(pattern).replace('\'', "''")));
    format!("0{}", matches.collect::<String>())
}

/// A literal for any text. Names come from identity providers, and may contain every character.
fn literal(text: &str) -> String {
    let digits: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("CAST(x'{digits}' AS TEXT)")
}

/// The condition on the tasks that a caller may read.
fn task_condition(viewer: &TaskViewer) -> String {
    let has_one_of = |column: &str, names: &[String]| {
        let names: Vec<String> = names.iter().map(|name| literal(name)).collect();
        format!(
            "{column} <> '' AND EXISTS (SELECT 1 FROM json_each({column}) c WHERE c.value IN ({}))",
            names.join(", ")
        )
    };
    let patterns: Vec<TaskPattern<'_>> =
        viewer.patterns.iter().map(|pattern| TaskPattern::parse(pattern)).collect();
    let mut alternatives = vec!["0".to_owned()];
    for relation in Relation::ALL.map(Some).into_iter().chain([None]) {
        let own = patterns.iter().filter(|pattern| pattern.relation == relation);
        let processes: Vec<String> = own.map(|pattern| pattern.process.to_owned()).collect();
        if processes.is_empty() {
            continue;
        }
        let is_related = match relation {
            None => "1".to_owned(),
            Some(Relation::Assignee) => format!("assignee <> '' AND assignee = {}", literal(&viewer.name)),
            Some(Relation::CandidateUsers) => {
                has_one_of("candidate_users", std::slice::from_ref(&viewer.name))
            }
            Some(Relation::CandidateGroups) => has_one_of("candidate_groups", &viewer.groups),
        };
        let ids = condition("process_id", &processes);
        alternatives
            .push(format!("({is_related} AND definition IN (SELECT key FROM d.process WHERE {ids}))"));
    }
    alternatives.join(" OR ")
}

/// Views have no indexes: the database chooses for itself.
fn without_hints(sql: &str) -> String {
    let sql = sql.replace(" NOT INDEXED", "");
    let mut parts = sql.split(" INDEXED BY ");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find([' ', '\n', ')']).unwrap_or(part.len());
        plain.push_str(&part[end..]);
    }
    plain
}

/// Statements that make the views.
pub fn views(visibility: &Visibility) -> String {
    let view = |name: &str, of: &str, which: &str| {
        format!("CREATE TEMP VIEW {name} AS SELECT * FROM {of} WHERE {which};")
    };
    match visibility {
        Visibility::Processes(patterns) => {
            let ids = condition("process_id", patterns);
            let which = format!("definition IN (SELECT key FROM d.process WHERE {ids})");
            let tables = TABLES
                .iter()
                .map(|table| table.name)
                .chain(["count", "now"])
                .map(|table| view(table, &format!("main.{table}"), &which));
            tables.collect::<String>() + &view("seen_process", "d.process", &ids)
        }
        // A filter must not reveal the local variables of other branches, or values that were set after the task had ended.
        Visibility::Tasks(viewer) => {
            view("user_task", "main.user_task", &task_condition(viewer))
                + &view(
                    "seen_variable",
                    "main.variable",
                    "EXISTS (SELECT 1 FROM temp.user_task t WHERE t.instance = variable.instance
                       AND (t.element = variable.scope OR (variable.scope = t.instance AND t.ended = 0)))",
                )
        }
        Visibility::Decisions(patterns) => {
            let ids = condition("decision_id", patterns);
            let which = format!("key IN (SELECT requirements FROM d.decision WHERE {ids})");
            view("decision_instance", "main.decision_instance", &ids)
                + &view("seen_decision", "d.decision", &ids)
                + &view("seen_requirements", "d.requirements", &which)
        }
    }
}

/// A statement with the views of definitions in the places of their tables. Those stand in a file of another name, which
/// no view can hide.
pub fn rewritten<'a>(visibility: &Visibility, sql: &'a str) -> Cow<'a, str> {
    let sql = without_hints(sql);
    match visibility {
        Visibility::Processes(_) => sql.replace("d.process ", "seen_process ").into(),
        Visibility::Tasks(_) => sql.replace("FROM variable v ", "FROM seen_variable v ").into(),
        Visibility::Decisions(_) => {
            let sql = sql.replace("d.decision ", "seen_decision ");
            sql.replace("d.requirements ", "seen_requirements ").into()
        }
    }
}
