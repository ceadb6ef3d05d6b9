//! Hides data from callers who are limited to some processes or decisions. Such a caller's connection has views that
//! shadow the tables, so no query has to filter for itself.

use std::borrow::Cow;

use tidemill_search::Visibility;

use super::sql::glob;
use crate::tables::TABLES;

/// A condition on an id. Views take no parameters, so the patterns are literals.
fn condition(column: &str, patterns: &[String]) -> String {
    let matches =
        patterns.iter().map(|pattern| format!(" OR {column} GLOB '{}'", glob(pattern).replace('\'', "''")));
    format!("0{}", matches.collect::<String>())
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
        Visibility::Decisions(_) => {
            let sql = sql.replace("d.decision ", "seen_decision ");
            sql.replace("d.requirements ", "seen_requirements ").into()
        }
    }
}
