//! What rows of all tables have in common.

use std::fmt::Write;

use rusqlite::types::{FromSqlResult, ValueRef};
use rusqlite::{Connection, Statement};

/// Text of a row. Most texts are short IDs, which this type stores without an allocation.
pub type Text = compact_str::CompactString;

/// The values of a row of any table.
pub trait Cells {
    /// The value of a column. The key is column 0.
    fn cell(&self, column: usize) -> ValueRef<'_>;
}

/// A row: declared once with [`crate::rows!`], which gives its table, its statements and its columns.
pub trait Row: Cells + Clone {
    /// Its table.
    const TABLE: &'static str;
    /// Its columns with their SQL types; the first one is the key.
    const COLUMNS: &'static [(&'static str, &'static str)];
    /// The column that names the process instance.
    const OWNER: &'static str;
    /// Columns that searches go by, each an index.
    const INDEXES: &'static [&'static str];

    /// Its key.
    fn key(&self) -> i64;
    /// The process instance that it belongs to; 0 for none.
    fn owner(&self) -> i64;
    /// Runs an insertion of it.
    fn put(&self, statement: &mut Statement<'_>) -> rusqlite::Result<()>;
    /// Its values, in the order of the columns.
    fn cells(&self) -> impl Iterator<Item = ValueRef<'_>>;
    /// Reads it.
    fn take(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self>;
    /// Builds it from its values, in the order of the columns.
    fn from_cells<'a>(cells: impl Iterator<Item = ValueRef<'a>>) -> rusqlite::Result<Self>;

    /// Its size in memory.
    fn memory_bytes(&self) -> usize {
        let allocated = |cell| match cell {
            ValueRef::Text(text) if text.len() > size_of::<Text>() => text.len(),
            _ => 0,
        };
        size_of::<Self>() + self.cells().map(allocated).sum::<usize>()
    }

    /// About how many bytes one takes on the disk beside its texts, indexes included.
    fn own_bytes() -> usize {
        Self::COLUMNS.len() * 4 + Self::INDEXES.len() * 20
    }

    /// Creates its table and indexes, unless they exist. An existing table gains the columns that have been appended since.
    fn create(connection: &Connection) -> rusqlite::Result<()> {
        let mut sql = format!("CREATE TABLE IF NOT EXISTS main.{} (", Self::TABLE);
        for (at, (name, kind)) in Self::COLUMNS.iter().enumerate() {
            let kind = if at == 0 { "INTEGER PRIMARY KEY" } else { kind };
            write!(sql, "{}{name} {kind} NOT NULL", if at == 0 { "" } else { ", " }).expect("text grows");
        }
        sql.push_str(") STRICT;");
        let existing = existing_columns(connection, Self::TABLE)?.len();
        for (name, kind) in Self::COLUMNS.iter().skip(existing).filter(|_| existing > 0) {
            let (table, default) = (Self::TABLE, default_of(kind));
            write!(sql, "ALTER TABLE main.{table} ADD COLUMN {name} {kind} NOT NULL DEFAULT {default};")
                .expect("text grows");
        }
        for (at, columns) in Self::INDEXES.iter().enumerate() {
            let table = Self::TABLE;
            write!(sql, "CREATE INDEX IF NOT EXISTS main.{table}_by_{at} ON {table} ").expect("text grows");
            match columns.split_once(" WHERE ") {
                Some((columns, part)) => write!(sql, "({columns}) WHERE {part};"),
                None => write!(sql, "({columns});"),
            }
            .expect("text grows");
        }
        connection.execute_batch(&sql)
    }

    /// The statement that [`Row::put`] runs; it takes the place of a row of the same key.
    fn insertion() -> String {
        let marks = vec!["?"; Self::COLUMNS.len()].join(",");
        format!("INSERT OR REPLACE INTO main.{} VALUES ({marks})", Self::TABLE)
    }
}

/// The names of a table's columns; empty if the table does not exist.
pub fn existing_columns(connection: &Connection, table: &str) -> rusqlite::Result<Vec<String>> {
    let mut statement = connection.prepare("SELECT name FROM pragma_table_info(?, 'main')")?;
    statement.query_map([table], |row| row.get(0))?.collect()
}

/// The value of a column of this SQL type in rows that are older than the column.
pub fn default_of(kind: &str) -> &'static str {
    match kind {
        "TEXT" => "''",
        "BLOB" => "x''",
        _ => "0",
    }
}

/// The type of a column.
pub trait Cell: Sized {
    /// Its SQL type.
    const TYPE: &'static str;

    /// The value.
    fn cell(&self) -> ValueRef<'_>;
    /// Converts the value of a column.
    fn read(value: ValueRef<'_>) -> FromSqlResult<Self>;
}

impl Cell for i64 {
    const TYPE: &'static str = "INTEGER";

    fn cell(&self) -> ValueRef<'_> {
        ValueRef::Integer(*self)
    }

    fn read(value: ValueRef<'_>) -> FromSqlResult<Self> {
        value.as_i64()
    }
}

impl Cell for Text {
    const TYPE: &'static str = "TEXT";

    fn cell(&self) -> ValueRef<'_> {
        ValueRef::Text(self.as_bytes())
    }

    fn read(value: ValueRef<'_>) -> FromSqlResult<Self> {
        value.as_str().map(Self::from)
    }
}

impl Cell for Box<[u8]> {
    const TYPE: &'static str = "BLOB";

    fn cell(&self) -> ValueRef<'_> {
        ValueRef::Blob(self)
    }

    fn read(value: ValueRef<'_>) -> FromSqlResult<Self> {
        value.as_blob().map(Self::from)
    }
}

/// Declares a row: a struct, its table and the way between them.
#[macro_export]
macro_rules! rows {
    ($($(#[$doc:meta])* $name:ident $table:literal of $owner:ident [$($index:literal),*] {
        $($(#[$field_doc:meta])* $field:ident: $type:ty),+ $(,)?
    })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq)]
        pub struct $name { $($(#[$field_doc])* pub $field: $type),+ }

        impl $crate::row::Row for $name {
            const TABLE: &'static str = $table;
            const COLUMNS: &'static [(&'static str, &'static str)] =
                &[$((stringify!($field), <$type as $crate::row::Cell>::TYPE)),+];
            const OWNER: &'static str = stringify!($owner);
            const INDEXES: &'static [&'static str] = &[$($index),*];

            fn key(&self) -> i64 {
                self.key
            }

            fn owner(&self) -> i64 {
                self.$owner
            }

            fn put(&self, statement: &mut rusqlite::Statement<'_>) -> rusqlite::Result<()> {
                statement.execute(rusqlite::params_from_iter(self.cells())).map(drop)
            }

            fn cells(&self) -> impl Iterator<Item = rusqlite::types::ValueRef<'_>> {
                [$($crate::row::Cell::cell(&self.$field)),+].into_iter()
            }

            fn take(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self> {
                Self::from_cells((0..).map_while(|column| row.get_ref(column).ok()))
            }

            fn from_cells<'a>(mut cells: impl Iterator<Item = rusqlite::types::ValueRef<'a>>) -> rusqlite::Result<Self> {
                let mut next = || cells.next().unwrap_or(rusqlite::types::ValueRef::Null);
                Ok(Self { $($field: $crate::row::Cell::read(next())?),+ })
            }
        }

        impl $crate::row::Cells for $name {
            fn cell(&self, column: usize) -> rusqlite::types::ValueRef<'_> {
                let mut numbers = 0..;
                $(if numbers.next() == Some(column) {
                    return $crate::row::Cell::cell(&self.$field);
                })+
                panic!("{} has no column {column}", $table)
            }
        }
    )+};
}
