//! Reads exported instances back, for searches that reach beyond the embedded history.
//!
//! The history passes a selection and a sort order, which become the `WHERE` and `ORDER BY` clauses of a query. The
//! selection may match too much. The history applies the exact filter to the rows, and stops when its page is full.
//!
//! The database may be far away. Each query therefore covers all partitions, and independent queries are sent together.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Mutex;
use std::time::Duration;

use serde_json::{Map, Value};
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_history::external::{Chunk, Day, Inventory, Sample, Scan, ScanPage, TABLES, ValueRef};
use tidemill_search::SearchError;
use tidemill_sinks::Failure;
use tokio_postgres::Row;
use tokio_postgres::types::{FromSql, Type};

use super::connection::{Connection, Error, Statement};
use super::query::{Query, columns};
use super::schema::{SCHEMA, VERSION};
use super::server::Server;
use super::store::{DAY_NUMBER, Position, array, date_array, read_bounds};
use crate::exporter::{Exported, HistoryReader};

/// The timeout of each call. It is below that of a search, so a dead server leaves time for an incomplete response.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// After a timeout, the server is not contacted for this long.
const BACKOFF_NS: u64 = 5_000_000_000;
/// The number of idle connections that stay open.
const IDLE_COUNT_MAX: usize = 4;
/// The number of rows in the largest page of a scan.
const PAGE_ROWS_MAX: usize = 1_024;
/// Pages grow only while they are smaller than this.
const PAGE_BYTES: usize = 1 << 20;
/// The size of a page at which a search fails.
const PAGE_BYTES_MAX: usize = 128 << 20;

/// The number of rows in a sample, if each instance has [`RELATED_ROWS`] in each related table.
const SAMPLE_ROWS: usize = 8_192;
const RELATED_ROWS: usize = 8;
/// A larger sample is given up.
const SAMPLE_BYTES_MAX: usize = 32 << 20;

/// The connections for searches.
pub struct Reader {
    server: Server,
    clock: Clock,
    idle: Mutex<Vec<Connection>>,
    backoff_end_ns: Mutex<u64>,
}

fn unavailable(failure: impl Into<Failure>) -> SearchError {
    let failure: Failure = failure.into();
    tracing::debug!("cannot search PostgreSQL: {failure}");
    SearchError::Unavailable(failure.to_string())
}

impl Reader {
    pub fn new(server: Server, clock: Clock) -> Self {
        Self { server, clock, idle: Mutex::default(), backoff_end_ns: Mutex::default() }
    }

    fn has_timed_out(&self, start_ns: u64) -> bool {
        u128::from(self.clock.monotonic_ns() - start_ns) >= TIMEOUT.as_nanos() / 2
    }

    /// Runs the first request of an operation on an idle or a new connection.
    fn start<T>(
        &self,
        mut request: impl FnMut(&Connection) -> Result<T, Error>,
    ) -> Result<(Connection, T), Error> {
        let start_ns = self.clock.monotonic_ns();
        if start_ns < *locked(&self.backoff_end_ns) {
            return Err(Failure::from("PostgreSQL has recently timed out").into());
        }
        let idle = locked(&self.idle).pop();
        let mut attempt = |connection: Connection| request(&connection).map(|result| (connection, result));
        match idle.map(&mut attempt) {
            Some(result) if result.is_ok() || self.has_timed_out(start_ns) => return result,
            // The server has probably restarted, which has closed the other connections too.
            Some(_) => locked(&self.idle).clear(),
            None => {}
        }
        attempt(self.server.connect_within(TIMEOUT).inspect_err(|_| self.back_off_after_timeout(start_ns))?)
    }

    /// Only calls that are always cheap may cause this, or one expensive search would affect all others.
    fn back_off_after_timeout(&self, start_ns: u64) {
        if self.has_timed_out(start_ns) {
            *locked(&self.backoff_end_ns) = self.clock.monotonic_ns() + BACKOFF_NS;
        }
    }

    fn finish(&self, connection: Connection) {
        let mut idle = locked(&self.idle);
        if idle.len() < IDLE_COUNT_MAX {
            idle.push(connection);
        }
    }
}

fn read_exported(
    connection: &Connection,
    partitions: &[PartitionId],
) -> Result<HashMap<PartitionId, Exported>, Error> {
    let wanted = array(partitions.iter().copied().map(i64::from));
    let queries = [
        format!("SELECT retained_since_ms FROM schema_info WHERE version = {VERSION}"),
        Position::query(partitions),
        format!(
            "SELECT {DAY_NUMBER}, bounds, partition_id FROM days WHERE partition_id = ANY({wanted}) ORDER BY day"
        ),
    ];
    let (mut retained_since_ms, mut exported) = (None::<i64>, HashMap::<PartitionId, Exported>::new());
    connection.pipeline(&[queries.map(|sql| (sql, &[][..])).into()], false, &mut |index, row| {
        match index {
            0 => retained_since_ms = Some(row.try_get(0)?),
            1 => {
                let Position { stream_id, place, next_position, complete_since_ms, .. } =
                    Position::read(&row)?;
                let since_ms =
                    retained_since_ms.ok_or_else(|| Failure::from("the schema has another version"))?;
                let (next_position, complete_since_ms) =
                    (next_position.unwrap_or(0), complete_since_ms.max(since_ms));
                let inventory = Inventory { days: Vec::new(), next_position, complete_since_ms };
                exported.insert(
                    partition_of(&row)?,
                    Exported { stream_id, log_position: place.next_position, inventory },
                );
            }
            _ => {
                let day = Day { number: row.try_get(0)?, bounds: read_bounds(&row, 1)? };
                exported.entry(partition_of(&row)?).and_modify(|exported| exported.inventory.days.push(day));
            }
        }
        Ok(())
    })?;
    Ok(exported)
}

/// All queries have it as their last column.
fn partition_of(row: &Row) -> Result<PartitionId, Error> {
    let number = row.try_get::<_, i32>(row.len() - 1)?.unsigned_abs();
    Ok(PartitionId::try_from(number).map_err(Failure::from)?)
}

/// The rows of one page or sample.
struct Rows<'a> {
    scan: &'a Scan<'a>,
    /// For each partition: a chunk for the scanned table, and one for each related table.
    chunks: BTreeMap<PartitionId, Vec<Chunk>>,
    /// For each group of days: the number of rows of the scanned table, and their instances.
    groups: Vec<(usize, BTreeSet<i64>)>,
    /// The partition of the last row of the scanned table.
    last_partition: Option<PartitionId>,
    bytes: usize,
    bytes_max: usize,
}

impl<'a> Rows<'a> {
    fn new(scan: &'a Scan<'a>, group_count: usize, bytes_max: usize) -> Self {
        let groups = vec![Default::default(); group_count];
        Self { scan, chunks: BTreeMap::new(), groups, last_partition: None, bytes: 0, bytes_max }
    }

    fn is_too_large(&self) -> bool {
        self.bytes > self.bytes_max
    }

    /// Adds a row to the chunk with this index, and returns its instance.
    fn add(&mut self, index: usize, row: &Row) -> Result<i64, Error> {
        self.bytes += row.raw_size_bytes();
        if self.is_too_large() {
            return Err(Failure::from("the rows are too large").into());
        }
        let tables = std::iter::once(&self.scan.table).chain(&self.scan.related);
        let chunk = &mut self
            .chunks
            .entry(partition_of(row)?)
            .or_insert_with(|| tables.copied().map(Chunk::new).collect())[index];
        push_row(row, chunk)?;
        Ok(chunk.owners()[chunk.row_count() - 1])
    }

    /// Adds a row of the scanned table.
    fn add_scanned(&mut self, group: usize, row: &Row) -> Result<(), Error> {
        let owner = self.add(0, row)?;
        self.groups[group].0 += 1;
        self.groups[group].1.insert(owner);
        self.last_partition = Some(partition_of(row)?);
        Ok(())
    }

    /// Reads the related tables in one round trip. `days` has the days of each group.
    fn add_related(&mut self, connection: &Connection, days: &[Vec<i64>]) -> Result<(), Error> {
        let related = &self.scan.related;
        let queries = |((_, owners), days): (&(usize, BTreeSet<i64>), &Vec<i64>)| {
            let (keys, days) = (array(owners.iter().copied()), date_array(days.iter().copied()));
            let query = |table: &usize| {
                let (name, owner) = (SCHEMA[*table].name, SCHEMA[*table].owner);
                (
                    format!(
                        "SELECT {} FROM {name} WHERE {owner} = ANY({keys}) AND day = ANY({days})",
                        columns(*table)
                    ),
                    &[][..],
                )
            };
            (!owners.is_empty() && !related.is_empty()).then(|| related.iter().map(query).collect())
        };
        let groups: Vec<Vec<Statement<'_>>> = self.groups.iter().zip(days).filter_map(queries).collect();
        connection
            .pipeline(&groups, false, &mut |index, row| self.add(1 + index % related.len(), &row).map(drop))
    }
}

impl HistoryReader for Reader {
    fn exported(&self, partitions: &[PartitionId]) -> Result<HashMap<PartitionId, Exported>, SearchError> {
        let start_ns = self.clock.monotonic_ns();
        let read = self.start(|connection| read_exported(connection, partitions));
        let (connection, exported) =
            read.inspect_err(|_| self.back_off_after_timeout(start_ns)).map_err(unavailable)?;
        self.finish(connection);
        Ok(exported)
    }

    /// Each group has its own transaction, because PostgreSQL locks all tables and indexes of its days. A sample that is too
    /// slow or too large is given up, so that there is time left to fill the page.
    fn sample(&self, scan: &Scan<'_>, groups: &[Vec<i64>]) -> Result<Sample, SearchError> {
        let limit = SAMPLE_ROWS / (1 + RELATED_ROWS * scan.related.len()) / groups.len() + 1;
        let queries: Vec<Query> = groups.iter().map(|days| Query::new(scan, days)).collect();
        let statements: Vec<_> =
            queries.iter().map(|it| vec![(format!("{} LIMIT {limit}", it.sql), &it.texts[..])]).collect();
        let read = self.start(|connection| {
            let mut rows = Rows::new(scan, groups.len(), SAMPLE_BYTES_MAX);
            let start_ns = self.clock.monotonic_ns();
            let result = connection.within(TIMEOUT / 2, || {
                connection.pipeline(&statements, false, &mut |group, row| rows.add_scanned(group, &row))?;
                rows.add_related(connection, groups)
            });
            match result {
                Err(_) if rows.is_too_large() || self.has_timed_out(start_ns) => Ok(None),
                result => result.map(|()| Some(rows)),
            }
        });
        let (connection, Some(rows)) = read.map_err(unavailable)? else {
            return Ok(Sample { chunks: BTreeMap::new(), is_complete: vec![false; groups.len()] });
        };
        self.finish(connection);
        Ok(Sample {
            chunks: rows.chunks,
            is_complete: rows.groups.iter().map(|(count, _)| *count < limit).collect(),
        })
    }

    fn scan(
        &self,
        scan: &Scan<'_>,
        days: &[i64],
        take: &mut dyn FnMut(ScanPage) -> Result<bool, SearchError>,
    ) -> Result<(), SearchError> {
        let (query, mut row_count) = (Query::new(scan, days), scan.first_page_rows.clamp(1, PAGE_ROWS_MAX));
        let read_page = |connection: &Connection, row_count: usize, is_first: bool| {
            let declaration = is_first
                .then(|| (format!("DECLARE selected NO SCROLL CURSOR FOR {}", query.sql), &query.texts[..]));
            let statements = declaration
                .into_iter()
                .chain([(format!("FETCH {row_count} FROM selected"), &[][..])])
                .collect();
            let mut rows = Rows::new(scan, 1, PAGE_BYTES_MAX);
            let result = connection.pipeline(&[statements], true, &mut |_, row| rows.add_scanned(0, &row));
            match result.and_then(|()| rows.add_related(connection, &[days.to_vec()])) {
                Err(_) if rows.is_too_large() => Ok(None),
                result => result.map(|()| Some(rows)),
            }
        };
        let (connection, mut page) =
            self.start(|connection| read_page(connection, row_count, true)).map_err(unavailable)?;
        loop {
            let Rows { chunks, groups, last_partition, bytes, .. } = page.ok_or_else(too_large)?;
            let Some(last) = last_partition.map(|partition| &chunks[&partition][0]) else { break };
            let sort_key = query.sort_key(last, last.row_count() - 1);
            if !take(ScanPage { chunks, sort_key })? || groups[0].0 < row_count {
                break;
            }
            row_count =
                if bytes < PAGE_BYTES { (row_count * 4).min(PAGE_ROWS_MAX) } else { (row_count / 2).max(1) };
            page = read_page(&connection, row_count, false).map_err(unavailable)?;
        }
        connection.release();
        self.finish(connection);
        Ok(())
    }
}

fn too_large() -> SearchError {
    SearchError::Invalid(format!(
        "The search would read more than {} MiB from PostgreSQL at once; use a narrower filter",
        PAGE_BYTES_MAX >> 20
    ))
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
    let malformed =
        || Failure::from(format!("the table {} has a row that the sink has not written", table.name));
    let empty = |kind: &str| if kind == "TEXT" { ValueRef::Text(b"") } else { ValueRef::Integer(0) };
    let verbatim: Option<&str> = row.try_get(row.len() - 2)?;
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
