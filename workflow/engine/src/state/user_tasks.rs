//! Queries of user tasks.

use tidemill_record::value::UserTaskValue;

use super::State;

impl State {
    /// A user task by key.
    pub fn user_task(&self, key: i64) -> Option<UserTaskValue<'_>> {
        self.user_tasks.row(&key)
    }
}
