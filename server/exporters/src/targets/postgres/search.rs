//! Reads exported instances back, for searches that reach beyond the embedded history.
//!
//! The history passes a selection and a sort order, which become the `WHERE` and `ORDER BY` clauses of a cursor. The
//! selection may match too much. The history applies the exact filter to the rows, and stops when its page is full.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Map, Value};
use tidemill_core::time::Clock;
use tidemill_history::external::{
    Chunk, Day, Inventory, Scan, ScanPage, Selection, TABLES, ValueRef, Values,
};
use tidemill_search::{SearchError, rfc3339};
use tidemill_sinks::Failure;
use tokio_postgres::Row;
use tokio_postgres::types::{FromSql, Type};

use super::cells::{Format, TIME_MS, storable};
use super::connection::{Connection, Error, Server};
use super::schema::{Column, SCHEMA, VERSION};
use super::store::{DAY_NUMBER, Position, array, date_array, read_bounds};
use crate::exporter::{Exported, HistoryReader};

/// The timeout of each call. It is below that of a search, so a dead server leaves time for an incomplete response.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// After a timeout, the server is not contacted for this long.
const BACKOFF_NS: u64 = 5_000_000_000;
/// The number of idle connections that stay open.
const IDLE_COUNT_MAX: usize = 4;
/// The number of rows in the first page of a scan, and in the largest one.
const PAGE_ROWS: (usize, usize) = (16, 1_024);
/// Pages grow only while they are smaller than this.
const PAGE_BYTES: usize = 1 << 20;
/// The size of a page at which a search fails.
const PAGE_BYTES_MAX: usize = 128 << 20;

/// The connections for searches.
pub struct Reader {
    server: Server,
    clock: Clock,
    idle: Mutex<Vec<Connection>>,
    backoff_end_ns: Mutex<u64>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn unavailable(failure: impl Into<Failure>) -> SearchError {
    let failure: Failure = failure.into();
    tracing::debug!("cannot search PostgreSQL: {failure}");
    SearchError::Unavailable(failure.0)
}

impl Reader {
    pub fn new(server: Server, clock: Clock) -> Self {
        Self { server, clock, idle: Mutex::default(), backoff_end_ns: Mutex::default() }
    }

    fn has_timed_out(&self, start_ns: u64) -> bool {
        u128::from(self.clock.monotonic_ns() - start_ns) >= TIMEOUT.as_nanos() / 2
    }

    /// Starts a read-only transaction on an idle or a new connection.
    fn begin(&self) -> Result<Connection, Error> {
        const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
        let start_ns = self.clock.monotonic_ns();
        if start_ns < *lock(&self.backoff_end_ns) {
            return Err(Failure("PostgreSQL has recently timed out".to_owned()).into());
        }
        let idle = lock(&self.idle).pop();
        if let Some(connection) = idle {
            if connection.execute(BEGIN).is_ok() {
                return Ok(connection);
            }
            // The server has probably restarted, which has closed the other connections too.
            lock(&self.idle).clear();
        }
        let connect = || -> Result<Connection, Error> {
            if self.has_timed_out(start_ns) {
                return Err(Failure("PostgreSQL does not respond".to_owned()).into());
            }
            let connection = self.server.connect(TIMEOUT)?;
            connection.execute(BEGIN)?;
            Ok(connection)
        };
        let result = connect();
        self.back_off_after_timeout(start_ns, result.is_err());
        result
    }

    fn back_off_after_timeout(&self, start_ns: u64, has_failed: bool) {
        if has_failed && self.has_timed_out(start_ns) {
            *lock(&self.backoff_end_ns) = self.clock.monotonic_ns() + BACKOFF_NS;
        }
    }

    fn finish(&self, connection: Connection) {
        if connection.execute("ROLLBACK").is_ok() {
            let mut idle = lock(&self.idle);
            if idle.len() < IDLE_COUNT_MAX {
                idle.push(connection);
            }
        }
    }

    fn read_exported(&self, partition: u32) -> Result<Option<Exported>, Error> {
        let connection = self.begin()?;
        let retained_since_ms: i64 = connection
            .value(&format!("SELECT retained_since_ms FROM schema_info WHERE version = {VERSION}"))?;
        let position =
            connection.query(&Position::query(partition))?.first().map(Position::read).transpose()?;
        let mut days = Vec::new();
        let sql =
            format!("SELECT {DAY_NUMBER}, bounds FROM days WHERE partition_id = {partition} ORDER BY day");
        for row in connection.query(&sql)? {
            days.push(Day { number: row.try_get(0)?, bounds: read_bounds(&row, 1)? });
        }
        self.finish(connection);
        Ok(position.map(|position| Exported {
            stream_id: position.stream_id,
            log_position: position.place.next_position,
            inventory: Inventory {
                days,
                next_position: position.next_position.unwrap_or(0),
                complete_since_ms: position.complete_since_ms.max(retained_since_ms),
            },
        }))
    }

    /// Appends the rows of a statement to a chunk, and adds their size to `bytes`.
    fn fetch(
        &self,
        connection: &Connection,
        sql: &str,
        chunk: &mut Chunk,
        bytes: &mut usize,
    ) -> Result<(), SearchError> {
        let result = connection.each(sql, &[], &mut |row| {
            *bytes += row.raw_size_bytes();
            if *bytes > PAGE_BYTES_MAX {
                return Err(Failure(String::new()).into());
            }
            push_row(&row, chunk)
        });
        result.map_err(|error| match error {
            _ if *bytes > PAGE_BYTES_MAX => SearchError::Invalid(format!(
                "The search would read more than {} MiB from PostgreSQL at once; use a narrower filter",
                PAGE_BYTES_MAX >> 20
            )),
            error => unavailable(error),
        })
    }
}

impl HistoryReader for Reader {
    fn exported(&self, partition: u32) -> Result<Option<Exported>, SearchError> {
        let start_ns = self.clock.monotonic_ns();
        let result = self.read_exported(partition);
        self.back_off_after_timeout(start_ns, result.is_err());
        result.map_err(unavailable)
    }

    fn scan(
        &self,
        scan: &Scan<'_>,
        take: &mut dyn FnMut(ScanPage) -> Result<bool, SearchError>,
    ) -> Result<(), SearchError> {
        let statement = Statement::new(scan);
        let connection = self.begin().map_err(unavailable)?;
        let declaration = format!("DECLARE selected NO SCROLL CURSOR FOR {}", statement.select(scan));
        connection.each(&declaration, &statement.texts, &mut |_| Ok(())).map_err(unavailable)?;
        let mut row_count = PAGE_ROWS.0;
        loop {
            let (mut chunk, mut bytes) = (Chunk::new(scan.table), 0);
            self.fetch(&connection, &format!("FETCH {row_count} FROM selected"), &mut chunk, &mut bytes)?;
            let Some(last) = chunk.row_count().checked_sub(1) else { break };
            let owners = array(chunk.owners().iter().copied().collect::<BTreeSet<i64>>());
            let (sort_key, mut chunks) = (statement.sort_key(&chunk, last), vec![chunk]);
            for table in &scan.related {
                let (name, owner, days) = (SCHEMA[*table].name, SCHEMA[*table].owner, &statement.days);
                let sql = format!(
                    "SELECT {} FROM {name} WHERE {owner} = ANY({owners}) AND day = ANY({days})",
                    columns(*table)
                );
                let mut chunk = Chunk::new(*table);
                self.fetch(&connection, &sql, &mut chunk, &mut bytes)?;
                chunks.push(chunk);
            }
            if !take(ScanPage { chunks, sort_key })? || last + 1 < row_count {
                break;
            }
            row_count =
                if bytes < PAGE_BYTES { (row_count * 4).min(PAGE_ROWS.1) } else { (row_count / 2).max(1) };
        }
        self.finish(connection);
        Ok(())
    }
}

/// The columns that [`push_row`] reads.
fn columns(table: usize) -> String {
    SCHEMA[table].stored().map(|column| format!("{}, ", column.name)).collect::<String>() + "verbatim"
}

/// The column for a column of a chunk, if the table has one.
fn column(table: usize, source: usize) -> Option<&'static Column> {
    SCHEMA[table].stored().find(|column| column.source == source)
}

/// A field of any type, in the binary format.
struct Field<'a>(&'a [u8]);

impl<'a> FromSql<'a> for Field<'a> {
    fn from_sql(_: &Type, bytes: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(bytes))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// Converts a row back to the history's values.
fn push_row(row: &Row, chunk: &mut Chunk) -> Result<(), Error> {
    let (table, source) = (&SCHEMA[chunk.table], &TABLES[chunk.table]);
    let malformed = || Failure(format!("the table {} has a row that the sink has not written", table.name));
    let empty = |kind: &str| if kind == "TEXT" { ValueRef::Text(b"") } else { ValueRef::Integer(0) };
    let verbatim: Option<&str> = row.try_get(row.len() - 1)?;
    let verbatim: Map<String, Value> =
        verbatim.map_or(Ok(Map::new()), serde_json::from_str).map_err(|_| malformed())?;
    let mut cells: Vec<ValueRef<'_>> = source.columns.iter().map(|(_, kind)| empty(kind)).collect();
    for (index, column) in table.stored().enumerate() {
        if let Some(Field(bytes)) = row.try_get::<_, Option<Field<'_>>>(index)? {
            cells[column.source - 1] = column.format.take(bytes).ok_or_else(malformed)?;
        }
    }
    for column in &table.columns {
        let cell = &mut cells[column.source - 1];
        *cell = match (verbatim.get(column.name), *cell) {
            (None, stored) => stored,
            (Some(Value::String(text)), ValueRef::Text(_)) => ValueRef::Text(text.as_bytes()),
            (Some(number), ValueRef::Integer(_)) => ValueRef::Integer(number.as_i64().ok_or_else(malformed)?),
            _ => return Err(malformed().into()),
        };
    }
    chunk.push(0, cells.into_iter());
    Ok(())
}

fn timestamp(time_ms: i64) -> String {
    format!("timestamptz '{}'", rfc3339(time_ms.clamp(TIME_MS.0, TIME_MS.1)))
}

/// The parts of a scan's query. Texts from clients are parameters; all other values are numbers or names of our own.
struct Statement {
    days: String,
    texts: Vec<String>,
    condition: String,
    /// The leading columns of the requested order that the table has, each with whether it ascends.
    order: Vec<(&'static Column, bool)>,
}

impl Statement {
    fn new(scan: &Scan<'_>) -> Self {
        let order =
            scan.order.iter().map_while(|(source, ascends)| Some((column(scan.table, *source)?, *ascends)));
        let days = date_array(scan.days.iter().copied());
        let mut statement =
            Self { days, texts: Vec::new(), condition: String::new(), order: order.collect() };
        statement.condition = statement.selection(scan.table, scan.selection);
        statement
    }

    fn select(&self, scan: &Scan<'_>) -> String {
        let (table, Self { days, condition, .. }) = (&SCHEMA[scan.table], self);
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
        format!(
            "SELECT {} FROM {} t WHERE partition_id = {} AND day = ANY({days}) AND end_position < {}
             AND coalesce({}, 0) <> ALL({}) AND {condition} {} {order}",
            columns(scan.table),
            table.name,
            scan.partition,
            scan.before_position,
            table.owner,
            array(scan.excluded.iter().copied()),
            if order.is_empty() { "" } else { "ORDER BY" }
        )
    }

    /// The start of a row's sort key. It ends before a time that was clamped, because the table has no order among those.
    fn sort_key(&self, chunk: &Chunk, row: usize) -> Vec<i64> {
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
                    self.texts.push(storable(&String::from_utf8_lossy(text)).into_owned());
                    marks.push(format!("${}", self.texts.len()));
                }
                (one_of(marks), texts.first().is_some_and(Vec::is_empty))
            }
            (Format::Name(_), Values::Integers(numbers)) => (
                one_of(numbers.iter().map(|number| format!("'{}'", format.name_of(*number))).collect()),
                false,
            ),
            (Format::Text | Format::Json | Format::ExactJson | Format::Name(_), _)
            | (_, Values::Texts(_)) => return None,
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
