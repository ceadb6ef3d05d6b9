//! The indexes that only `open.db` has, and the estimates by which SQLite chooses among indexes.

use rusqlite::Connection;

/// The condition of `job_by_activity` is the SQL of the console's filter for the jobs that a worker has handled.
const INDEXES: &str = "
    CREATE INDEX IF NOT EXISTS main.instance_by_business_id ON instance (business_id);
    CREATE INDEX IF NOT EXISTS main.instance_by_age ON instance (definition, started) WHERE ended = 0;
    CREATE INDEX IF NOT EXISTS main.element_by_age ON element (definition, element_id, started, instance)
      WHERE state = 0 AND element_type <> 19;
    CREATE INDEX IF NOT EXISTS main.variable_by_name ON variable (definition, name);
    CREATE INDEX IF NOT EXISTS main.job_by_state ON job (state, job_type, retries, worker);
    CREATE INDEX IF NOT EXISTS main.job_by_activity ON job (job_type, updated) WHERE worker <> '' OR NOT (deadline = 0)";

/// The rows of an index, and those that share each prefix of its columns. Without these, SQLite assumes that a state selects
/// as few rows as an instance. They are [fixed](https://www.sqlite.org/lang_analyze.html#fixed_results_of_analyze), so that
/// every broker uses the same plans.
const ESTIMATES: [(&str, &str); 20] = [
    ("instance_by_0", "1000000 2000 500"),
    ("instance_by_1", "1000000 10"),
    ("instance_by_2", "1000000 2"),
    ("instance_by_3", "1000000 2"),
    ("instance_by_4", "200 2"),
    ("instance_by_5", "200 2"),
    ("instance_by_business_id", "1000000 2"),
    ("instance_by_age", "1000000 2000 2"),
    ("element_by_0", "1000000 5"),
    ("element_by_1", "1000000 2000 500"),
    ("element_by_age", "500000 2000 400 2 1"),
    ("variable_by_0", "1000000 5"),
    ("variable_by_1", "1000000 10 8"),
    ("variable_by_name", "1000000 10000 1000"),
    ("job_by_0", "1000000 5"),
    ("job_by_1", "1000000 2000 500"),
    ("job_by_2", "1000000 2"),
    ("job_by_3", "200 2"),
    ("job_by_state", "1000000 5000 500 400 300"),
    ("job_by_activity", "100000 300 2"),
];

/// The SQL after `FROM` for the running instances of a definition, oldest first.
pub const RUNNING_INSTANCES: &str =
    "main.instance INDEXED BY instance_by_age WHERE definition = ?1 AND ended = 0";
/// The SQL after `FROM` for the active instances of a definition's element, without multi-instance bodies.
pub const ACTIVE_ELEMENTS: &str = "main.element INDEXED BY element_by_age \
    WHERE definition = ?1 AND element_id = ?2 AND state = 0 AND element_type <> 19";

/// Creates the missing indexes, and replaces the estimates.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection
        .execute_batch(&format!("{INDEXES}; ANALYZE main.sqlite_schema; DELETE FROM main.sqlite_stat1"))?;
    let mut insertion = connection.prepare(
        "INSERT INTO main.sqlite_stat1 SELECT tbl_name, name, ?2 FROM main.sqlite_schema WHERE name = ?1",
    )?;
    ESTIMATES.into_iter().try_for_each(|estimate| insertion.execute(estimate).map(drop))?;
    connection.execute_batch("ANALYZE main.sqlite_schema")
}
