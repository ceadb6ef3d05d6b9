//! Translates a scan of the history to SQL.

use std::collections::BTreeMap;

use tidemill_history::external::{Chunk, Scan, Selection, Values};
use tidemill_search::rfc3339;

use super::cells::{Format, TIME_MS, storable};
use super::schema::{Column, SCHEMA};
use super::store::{array, date_array};

/// The columns of a table that searches read.
pub fn columns(table: usize) -> String {
    SCHEMA[table].stored().map(|column| format!("{}, ", column.name)).collect::<String>()
        + "verbatim, partition_id"
}

/// The column for a column of a chunk, if the table has one.
fn column(table: usize, source: usize) -> Option<&'static Column> {
    SCHEMA[table].stored().find(|column| column.source == source)
}

fn timestamp(time_ms: i64) -> String {
    format!("timestamptz '{}'", rfc3339(time_ms.clamp(TIME_MS.0, TIME_MS.1)))
}

/// The query for some days of a scan. Texts from clients are parameters; all other values are numbers or names of our own.
pub struct Query {
    pub sql: String,
    pub texts: Vec<String>,
    /// The number of the parameter for each text.
    numbers: BTreeMap<String, usize>,
    days: String,
    /// The leading columns of the requested order that the table has, each with whether it ascends.
    order: Vec<(&'static Column, bool)>,
}

impl Query {
    pub fn new(scan: &Scan<'_>, days: &[i64]) -> Self {
        let order =
            scan.order.iter().map_while(|(source, ascends)| Some((column(scan.table, *source)?, *ascends)));
        let days = date_array(days.iter().copied());
        let mut query = Self {
            sql: String::new(),
            texts: Vec::new(),
            numbers: BTreeMap::new(),
            days,
            order: order.collect(),
        };
        // The partitions of a topic have the same condition.
        let mut partitions = BTreeMap::<String, Vec<String>>::new();
        for it in &scan.partitions {
            let range = format!("partition_id = {} AND end_position < {}", it.partition, it.before_position);
            partitions.entry(query.selection(scan.table, &it.selection)).or_default().push(range);
        }
        query.sql = query.select(scan, &partitions);
        query
    }

    fn select(&self, scan: &Scan<'_>, partitions: &BTreeMap<String, Vec<String>>) -> String {
        let (table, days) = (&SCHEMA[scan.table], &self.days);
        let sorted = |(column, ascends): &(&Column, bool)| {
            // NULL stands for 0, and is sorted like it.
            let expression = match column.format {
                Format::Key => format!("coalesce({}, 0)", column.name),
                Format::Time => format!("coalesce({}, {})", column.name, timestamp(0)),
                Format::Name(_) => format!("{} COLLATE \"C\"", column.name),
                _ => column.name.to_owned(),
            };
            format!("{expression} {}", if *ascends { "ASC" } else { "DESC" })
        };
        let order = self.order.iter().map(sorted).collect::<Vec<_>>().join(", ");
        let excluded = array(scan.partitions.iter().flat_map(|it| it.excluded.iter().copied()));
        let part = |(condition, ranges): (&String, &Vec<String>)| {
            let (name, owner, ranges) = (table.name, table.owner, ranges.join(" OR "));
            format!(
                "SELECT {} FROM {name} t WHERE ({ranges}) AND day = ANY({days}) AND coalesce({owner}, 0) <> ALL({excluded})
                 AND {condition}",
                columns(scan.table)
            )
        };
        let parts = partitions.iter().map(part).collect::<Vec<_>>().join(" UNION ALL ");
        format!("SELECT * FROM ({parts}) selected {} {order}", if order.is_empty() { "" } else { "ORDER BY" })
    }

    /// The start of a row's sort key. It ends before a time that was clamped, because the table has no order among those.
    pub fn sort_key(&self, chunk: &Chunk, row: usize) -> Vec<i64> {
        let value = |(column, _): &(&Column, bool)| {
            let (value, is_time) = (chunk.integers(column.source)[row], column.format.is_time());
            (!is_time || (TIME_MS.0 + 1..TIME_MS.1).contains(&value)).then_some(value)
        };
        self.order.iter().map_while(value).collect()
    }

    fn joined(&mut self, scanned: usize, parts: &[Selection], operator: &str, neutral: &str) -> String {
        let parts: Vec<String> = parts.iter().map(|part| self.selection(scanned, part)).collect();
        if parts.is_empty() { neutral.to_owned() } else { format!("({})", parts.join(operator)) }
    }

    /// Tests of the scanned table apply to the row itself, and others to any row of the same instance.
    fn selection(&mut self, scanned: usize, selection: &Selection) -> String {
        let (table, tests) = match selection {
            Selection::All(all) => return self.joined(scanned, all, " AND ", "true"),
            Selection::Any(any) => return self.joined(scanned, any, " OR ", "false"),
            Selection::Row(table, tests) => (*table, tests),
        };
        let alias = if table == scanned { "t" } else { "r" };
        let mut condition = "true".to_owned();
        for (source, values) in tests {
            if let Some(test) = column(table, *source).and_then(|column| self.test(alias, column, values)) {
                condition = format!("{condition} AND {test}");
            }
        }
        if table == scanned {
            return format!("({condition})");
        }
        let (related, owner, days) = (&SCHEMA[table], SCHEMA[scanned].owner, &self.days);
        format!(
            "EXISTS (SELECT FROM {} r WHERE r.{} = t.{owner} AND r.day = ANY({days}) AND {condition})",
            related.name, related.owner
        )
    }

    /// Returns `None` if the test cannot be expressed. It is then left to the history.
    fn test(&mut self, alias: &str, column: &Column, values: &Values) -> Option<String> {
        let (name, format) = (format!("{alias}.{}", column.name), column.format);
        let literal = |number: i64| if format.is_time() { timestamp(number) } else { number.to_string() };
        let one_of = |items: Vec<String>| match items.is_empty() {
            true => "false".to_owned(),
            false => format!("{name} IN ({})", items.join(", ")),
        };
        let (test, includes_null) = match (format, values) {
            (Format::Text, Values::Texts(texts)) => {
                let mut marks = Vec::new();
                for text in texts {
                    let (text, count) =
                        (storable(&String::from_utf8_lossy(text)).into_owned(), self.texts.len());
                    let number = self.numbers.entry(text).or_insert_with_key(|text| {
                        self.texts.push(text.clone());
                        count + 1
                    });
                    marks.push(format!("${number}"));
                }
                (one_of(marks), texts.first().is_some_and(Vec::is_empty))
            }
            (Format::Name(_), Values::Integers(numbers)) => (
                one_of(numbers.iter().map(|number| format!("'{}'", format.name_of(*number))).collect()),
                false,
            ),
            (Format::Text | Format::Json | Format::ExactJson | Format::Name(_), _)
            | (_, Values::Texts(_) | Values::Substrings(_) | Values::Pattern(_) | Values::TextRange(..)) => {
                return None;
            }
            (_, Values::Integers(numbers)) => {
                (one_of(numbers.iter().map(|it| literal(*it)).collect()), numbers.contains(&0))
            }
            (_, Values::Range(first, last)) => (
                format!("{name} BETWEEN {} AND {}", literal(*first), literal(*last)),
                (*first..=*last).contains(&0),
            ),
        };
        let is_nullable = matches!(format, Format::Key | Format::Time | Format::Text);
        Some(if includes_null && is_nullable { format!("({test} OR {name} IS NULL)") } else { test })
    }
}
