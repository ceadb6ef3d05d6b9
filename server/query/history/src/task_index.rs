//! The index of the user tasks in `open.db` by *party*: an assignee, a candidate user or a candidate group.
//!
//! A party's tasks are divided into *classes* by their state, and by whether they have an assignee and a due date. Each class
//! can be read in the usual orders of a task list. Triggers maintain the index, so it stays correct after a rollback to
//! release 0.3.

use rusqlite::Connection;
use tidemill_record::task_pattern::Relation;

/// The bit of the classes whose tasks have a due date.
pub const HAS_DUE_DATE: i64 = 1;
/// The bit of the classes whose tasks have an assignee.
pub const IS_ASSIGNED: i64 = 2;
/// The higher bits of a class are the state.
pub const STATE_SHIFT: i64 = 2;

/// The name of a party in the index.
pub fn party(relation: Relation, name: &str) -> String {
    match relation {
        Relation::Assignee => format!("a{name}"),
        Relation::CandidateUsers => format!("u{name}"),
        Relation::CandidateGroups => format!("g{name}"),
    }
}

/// Creates and fills the index, unless it exists. It must be called in a transaction.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    if connection.table_exists(None, "task_party")? {
        return Ok(());
    }
    let class = |row: &str| {
        format!(
            "({row}.state << {STATE_SHIFT}) + {IS_ASSIGNED} * ({row}.assignee <> '') + {HAS_DUE_DATE} * ({row}.due <> 0)"
        )
    };
    let parties = |row: &str| {
        format!(
            "SELECT 'a' || {row}.assignee AS party WHERE {row}.assignee <> ''
             UNION SELECT 'u' || value FROM json_each(nullif({row}.candidate_users, ''))
             UNION SELECT 'g' || value FROM json_each(nullif({row}.candidate_groups, ''))"
        )
    };
    let insert = format!(
        "INSERT INTO task_party SELECT party, {}, NEW.created, NEW.key, NEW.priority, NEW.due FROM ({})",
        class("NEW"),
        parties("NEW")
    );
    let delete = format!(
        "DELETE FROM task_party WHERE party IN ({}) AND class = {} AND created = OLD.created AND key = OLD.key",
        parties("OLD"),
        class("OLD")
    );
    // A row that `INSERT OR REPLACE` removes fires no trigger, so it is deleted first.
    connection.execute_batch(&format!(
        "CREATE TABLE main.task_party (party TEXT NOT NULL, class INTEGER NOT NULL, created INTEGER NOT NULL,
           key INTEGER NOT NULL, priority INTEGER NOT NULL, due INTEGER NOT NULL,
           PRIMARY KEY (party, class, created, key)) STRICT, WITHOUT ROWID;
         CREATE TRIGGER main.task_replaced BEFORE INSERT ON user_task BEGIN DELETE FROM user_task WHERE key = NEW.key; END;
         CREATE TRIGGER main.task_inserted AFTER INSERT ON user_task BEGIN {insert}; END;
         CREATE TRIGGER main.task_updated AFTER UPDATE ON user_task BEGIN {delete}; {insert}; END;
         CREATE TRIGGER main.task_deleted AFTER DELETE ON user_task BEGIN {delete}; END;
         UPDATE main.user_task SET due = due;
         CREATE INDEX main.task_party_by_priority ON task_party (party, class, priority DESC, created, key, due);
         CREATE INDEX main.task_party_by_due ON task_party (party, class, due, priority DESC, created, key);"
    ))
}
