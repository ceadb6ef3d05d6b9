//! The tables in PostgreSQL, and how their columns correspond to those of the history.

use std::collections::HashSet;
use std::fmt::Write;
use std::sync::LazyLock;

use tidemill_history::external::{DAY_MS, TABLES, column_number, table_number};
use tidemill_search::entity::*;
use tidemill_search::{Entity, Kind, rfc3339};
use tidemill_sinks::Failure;

use super::cells::Format::{self, *};
use super::connection::{Connection, Error};

/// The version of the tables. Any change to them needs a migration, except for a new column, which [`install`] adds.
pub const VERSION: i32 = 1;

/// Serializes changes to the schema until the end of the transaction. The number is arbitrary.
pub const LOCK: &str = "SELECT pg_advisory_xact_lock(8388346167743836524)";

/// The columns that every table starts with. `verbatim` comes last.
const COMMON: &str = "partition_id integer NOT NULL, end_position bigint NOT NULL, day date NOT NULL";

/// A column that corresponds to one of the history.
pub struct Column {
    pub name: &'static str,
    pub format: Format,
    /// Its number in a chunk.
    pub source: usize,
}

/// A table of instances.
pub struct Table {
    pub name: &'static str,
    /// The column with the key of the process instance.
    pub owner: &'static str,
    pub columns: Vec<Column>,
    /// Columns that are looked up when a row is exported, with their definitions.
    pub derived: &'static [(&'static str, Format)],
    indexes: &'static [&'static str],
}

fn names(entity: &Entity, field: &str) -> Format {
    let Some(Kind::Choice(names)) = entity.field(field).map(|field| field.kind) else {
        panic!("{field} is not an enumeration")
    };
    Name(names)
}

/// Each column is given by its name in the history, followed by its name in PostgreSQL if that differs.
fn table(
    source: &str,
    name: &'static str,
    indexes: &'static [&'static str],
    own: &[(&'static str, Format)],
) -> Table {
    let number = table_number(source).expect("a table of the history");
    let common = [
        ("key", Integer),
        ("instance process_instance_key", Key),
        ("definition process_definition_key", Key),
        ("element element_instance_key", Key),
        ("element_id", Text),
    ];
    let column = |&(names, format): &(&'static str, Format)| {
        let (source, name) = names.split_once(' ').unwrap_or((names, names));
        Some(Column { name, format, source: column_number(number, source)? })
    };
    let own = own.iter().map(|it| column(it).expect("a column of the history"));
    let owner = if TABLES[number].owner == "key" { "key" } else { "process_instance_key" };
    Table {
        name,
        owner,
        columns: common.iter().filter_map(column).chain(own).collect(),
        derived: &[],
        indexes,
    }
}

/// The tables, in the order of the history's tables.
#[rustfmt::skip]
pub static SCHEMA: LazyLock<Vec<Table>> = LazyLock::new(|| vec![
    Table {
        derived: &[("tenant_id", Text), ("process_id", Text), ("process_version", Integer), ("process_name", Text)],
        ..table("instance", "process_instances", &[
            "(started_at)", "(ended_at)", "(process_definition_key)", "(partition_id, end_position)",
            "(parent_process_instance_key) WHERE parent_process_instance_key IS NOT NULL",
            "USING hash (business_id) WHERE business_id IS NOT NULL",
        ], &[
            ("state", names(&PROCESS_INSTANCES, "state")), ("started started_at", RequiredTime),
            ("ended ended_at", RequiredTime), ("parent parent_process_instance_key", Key),
            ("parent_element parent_element_instance_key", Key), ("root root_process_instance_key", Key),
            ("business_id", Text), ("tags", Json), ("incidents", Hidden),
            ("business_id_key", Hidden), ("suspended", Hidden),
        ])
    },
    table("element", "element_instances", &[], &[
        ("element_type type", names(&ELEMENT_INSTANCES, "type")), ("state", names(&ELEMENT_INSTANCES, "state")),
        ("started started_at", Time), ("ended ended_at", Time), ("scope scope_key", Key), ("incident", Hidden),
        ("incidents", Hidden),
    ]),
    table("variable", "variables", &["(value_hash)"], &[
        ("scope scope_key", Key), ("name", Text), ("value", ExactJson), ("hash value_hash", Integer),
        ("is_truncated", Hidden),
    ]),
    table("incident", "incidents", &[], &[
        ("error_type", names(&INCIDENTS, "errorType")), ("message error_message", Text),
        ("message_hash error_hash", Integer), ("job job_key", Key), ("state", names(&INCIDENTS, "state")),
        ("created created_at", Time), ("resolved resolved_at", Time),
    ]),
    table("job", "jobs", &[], &[
        ("job_type type", Text), ("worker", Text), ("state", names(&JOBS, "state")), ("kind", names(&JOBS, "kind")),
        ("listener_event listener_event_type", names(&JOBS, "listenerEventType")), ("retries", Integer),
        ("deadline", Time), ("error_code", Text), ("error_message", Text), ("headers custom_headers", Json),
        ("created created_at", Time), ("updated updated_at", Time), ("ended ended_at", Time),
        ("denied", Integer), ("denied_reason", Text),
        ("priority", Integer),
    ]),
    table("user_task", "user_tasks", &[], &[
        ("state", names(&USER_TASKS, "state")), ("assignee", Text), ("candidate_groups", Json),
        ("candidate_users", Json), ("due due_at", Time), ("follow_up follow_up_at", Time), ("created created_at", Time),
        ("ended ended_at", Time), ("priority", Integer), ("form form_key", Key),
        ("external_form external_form_reference", Text), ("headers custom_headers", Json),
    ]),
    Table {
        derived: &[("tenant_id", Text), ("decision_requirements_key", Key)],
        ..table("decision_instance", "decision_instances", &[
            "(evaluation_key)", "(decision_requirements_key)", "(partition_id, end_position)",
        ], &[
            ("evaluation evaluation_key", Key), ("number evaluation_index", Integer),
            ("decision decision_definition_key", Key), ("decision_id", Text), ("name decision_name", Text),
            ("decision_type", Text), ("version decision_version", Integer),
            ("root_decision root_decision_definition_key", Key), ("evaluated evaluated_at", Time),
            ("state", names(&DECISION_INSTANCES, "state")), ("failure", Text), ("result", ExactJson), ("inputs", Json),
            ("rules matched_rules", Json),
        ])
    },
    table("subscription", "message_subscriptions", &[], &[
        ("state", names(&MESSAGE_SUBSCRIPTIONS, "messageSubscriptionState")),
        ("kind type", names(&MESSAGE_SUBSCRIPTIONS, "messageSubscriptionType")), ("message_name", Text),
        ("correlation_key", Text), ("updated updated_at", Time),
    ]),
    table("correlation", "correlated_messages", &[], &[
        ("subscription subscription_key", Key), ("message message_key", Key), ("message_name", Text),
        ("correlation_key", Text), ("correlated correlated_at", Time),
    ]),
    table("flow", "sequence_flows", &[], &[]),
    table("batch_item", "batch_operation_items", &[], &[("batch batch_operation_key", Key)]),
]);

/// The position of `process_instances` in [`SCHEMA`].
pub const INSTANCES: usize = 0;
/// The position of `decision_instances` in [`SCHEMA`].
pub const DECISIONS: usize = 6;

/// A day since 1970, as `YYYY-MM-DD`.
pub fn date(day: i64) -> String {
    rfc3339(day * DAY_MS)[..10].to_owned()
}

impl Table {
    /// The columns that exist in PostgreSQL.
    pub fn stored(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| !matches!(column.format, Hidden))
    }

    /// The name and the format of each column between the common ones and `verbatim`.
    fn all_columns(&self) -> impl Iterator<Item = (&'static str, Format)> {
        self.stored().map(|column| (column.name, column.format)).chain(self.derived.iter().copied())
    }

    /// The statement that loads rows. It names the columns, so that operators can add their own.
    pub fn copy_statement(&self) -> String {
        let names: String = self.all_columns().map(|(name, _)| format!("{name}, ")).collect();
        format!(
            "COPY {} (partition_id, end_position, day, {names}verbatim) FROM STDIN (FORMAT binary)",
            self.name
        )
    }

    /// The name of its partition for a day.
    pub fn of_day(&self, day: i64) -> String {
        format!("{}_{}", self.name, date(day).replace('-', ""))
    }

    fn definition(&self) -> String {
        let Self { name, owner, .. } = self;
        let columns: String =
            self.all_columns().map(|(name, format)| format!("{name} {}, ", format.sql_type())).collect();
        let mut sql = format!(
            "CREATE TABLE {name} ({COMMON}, {columns}verbatim text, PRIMARY KEY (key, day)) PARTITION BY RANGE (day);"
        );
        let by_owner = (*owner != "key").then_some("(process_instance_key)");
        for index in by_owner.iter().chain(self.indexes) {
            write!(sql, "CREATE INDEX ON {name} {index};").expect("a string has no limit");
        }
        sql
    }
}

/// Creates the tables unless they exist, checks their version, and adds missing columns. It must be called in a transaction.
pub fn install(connection: &Connection, schema: &str) -> Result<(), Error> {
    let encoding: String = connection.value("SELECT current_setting('server_encoding')")?;
    if encoding != "UTF8" {
        return Err(Failure::from(format!(
            "the database has the encoding {encoding}, but the sink requires UTF8"
        ))
        .into());
    }
    connection.execute(LOCK)?;
    // The catalogs are queried directly, because cached lookups may miss what was created while the lock was awaited.
    if !connection
        .value::<bool>(&format!("SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = '{schema}')"))?
    {
        connection.execute(&format!("CREATE SCHEMA \"{schema}\""))?;
    }
    if !exists(connection, schema, "schema_info")? {
        let tables: String = SCHEMA.iter().map(Table::definition).collect();
        connection.execute(&format!(
            "CREATE TABLE schema_info (version integer NOT NULL, retained_since_ms bigint NOT NULL);
             INSERT INTO schema_info VALUES ({VERSION}, 0);
             CREATE TABLE positions (partition_id integer PRIMARY KEY, stream_id bigint NOT NULL, term bigint NOT NULL,
                 next_position bigint, log_index bigint NOT NULL, log_position bigint NOT NULL, log_checksum bigint,
                 complete_since_ms bigint NOT NULL, updated_at timestamptz NOT NULL DEFAULT now());
             CREATE TABLE days (partition_id integer, day date, bounds bytea[] NOT NULL, PRIMARY KEY (partition_id, day));
             {tables}"
        ))?;
    }
    match connection.value::<i32>("SELECT version FROM schema_info")? {
        VERSION => add_replica_identity(connection, schema).and_then(|()| add_columns(connection, schema)),
        version => Err(Failure::from(format!(
            "the schema {schema} has version {version}, which is from a later release"
        ))
        .into()),
    }
}

/// A published table can be updated only if its rows have an identity, and this one has no primary key.
fn add_replica_identity(connection: &Connection, schema: &str) -> Result<(), Error> {
    let is_missing: bool = connection.value(&format!(
        "SELECT relreplident = 'd' AND pg_has_role(relowner, 'USAGE') FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
         WHERE relname = 'schema_info' AND nspname = '{schema}'"
    ))?;
    if is_missing { connection.execute("ALTER TABLE schema_info REPLICA IDENTITY FULL") } else { Ok(()) }
}

/// Whether the sink writes a column of the table for a day.
pub fn has_column((table, column): (&str, &str)) -> bool {
    SCHEMA
        .iter()
        .filter(|it| table.starts_with(it.name))
        .flat_map(Table::all_columns)
        .any(|(name, _)| name == column)
}

/// `ALTER TABLE` waits for running queries, so it is used only if a column is missing. It does not rewrite the table.
fn add_columns(connection: &Connection, schema: &str) -> Result<(), Error> {
    let mut existing = HashSet::<(String, String)>::new();
    for row in connection.query(&format!(
        "SELECT relname::text, attname::text FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
         JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = '{schema}' AND relkind = 'p'"
    ))? {
        existing.insert((row.try_get(0)?, row.try_get(1)?));
    }
    for table in SCHEMA.iter() {
        for (name, format) in table.all_columns() {
            if !existing.contains(&(table.name.to_owned(), name.to_owned())) {
                let (table, kind, default) = (table.name, format.sql_type(), format.sql_default());
                connection
                    .execute(&format!("ALTER TABLE {table} ADD COLUMN {name} {kind} DEFAULT {default}"))?;
            }
        }
    }
    Ok(())
}

fn exists(connection: &Connection, schema: &str, table: &str) -> Result<bool, Error> {
    connection.value(&format!(
        "SELECT EXISTS (SELECT FROM pg_tables WHERE schemaname = '{schema}' AND tablename = '{table}')"
    ))
}

/// Creates the missing partitions of a day, in a transaction of its own.
pub fn create_day(connection: &Connection, schema: &str, day: i64) -> Result<(), Error> {
    // Usually, another partition has already created them.
    let names: Vec<String> = SCHEMA.iter().map(|table| format!("'{}'", table.of_day(day))).collect();
    let count = format!(
        "SELECT count(*) FROM pg_tables WHERE schemaname = '{schema}' AND tablename IN ({})",
        names.join(", ")
    );
    if connection.value::<i64>(&count)? == SCHEMA.len() as i64 {
        return Ok(());
    }
    connection.begin()?;
    connection.execute(LOCK)?;
    for table in SCHEMA.iter() {
        let (parent, child, from) = (table.name, table.of_day(day), date(day));
        if !exists(connection, schema, &child)? {
            // Unlike CREATE TABLE ... PARTITION OF, attaching a table does not wait for running queries.
            connection.execute(&format!(
                "CREATE TABLE {child} (LIKE {parent} INCLUDING DEFAULTS INCLUDING CONSTRAINTS INCLUDING GENERATED);
                 ALTER TABLE {parent} ATTACH PARTITION {child} FOR VALUES FROM ('{from}') TO (date '{from}' + 1)"
            ))?;
        }
    }
    connection.commit("")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_column_of_the_history_is_exported() {
        assert_eq!(SCHEMA.len(), TABLES.len());
        assert_eq!([INSTANCES, DECISIONS].map(|table| TABLES[table].name), ["instance", "decision_instance"]);
        for (table, source) in SCHEMA.iter().zip(TABLES) {
            for (number, (name, kind)) in (1..).zip(source.columns) {
                let column = table.columns.iter().find(|column| column.source == number);
                // These two serve only sampling.
                assert_eq!(
                    column.is_none(),
                    ["is_remarkable", "bytes"].contains(name),
                    "{}.{name}",
                    source.name
                );
                let is_text = |column: &Column| matches!(column.format, Text | Json | ExactJson);
                assert!(column.is_none_or(|it| is_text(it) == (*kind == "TEXT")), "{}.{name}", source.name);
            }
        }
    }
}
