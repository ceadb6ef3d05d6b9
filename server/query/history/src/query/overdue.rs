//! Finds the running instances that exceed a duration target.

use std::collections::BTreeMap;

use tidemill_search::SearchError;
use tidemill_search::entity::OVERDUE;

use super::sources::View;
use super::sql::Sql;
use crate::archive::{Selection, Values};
use crate::tables::{BODY, state};

impl View {
    /// For each definition with targets and running instances, a selection of exactly the overdue ones among those.
    pub(super) fn overdue_selections(&self) -> Result<BTreeMap<i64, Selection>, SearchError> {
        let sql = "SELECT definition, element_id, target_ms FROM now JOIN d.duration_target USING (definition, element_id)";
        let mut selections = BTreeMap::<i64, Vec<Selection>>::new();
        self.running.rows(&Sql::new(sql, []), |row| {
            let (definition, element_id, target_ms): (i64, String, i64) =
                (row.get(0)?, row.get(1)?, row.get(2)?);
            let started = Values::Range(1, self.running.now_ms.saturating_sub(target_ms).saturating_sub(1));
            let mut tests = vec![("definition", Values::of([definition])), ("started", started)];
            let table = if element_id.is_empty() { "instance" } else { "element" };
            if !element_id.is_empty() {
                tests.push(("state", Values::of([state::ACTIVE])));
                tests.push(("element_id", Values::Texts([element_id.into_bytes()].into())));
                tests.push(("element_type", Values::of((0..=u8::MAX.into()).filter(|it| *it != BODY))));
            }
            selections.entry(definition).or_default().push(Selection::columns(table, tests));
            Ok(true)
        })?;
        Ok(selections.into_iter().map(|(definition, any)| (definition, Selection::Any(any))).collect())
    }

    /// The number of overdue instances by definition. Definitions that cannot have any are omitted.
    pub(crate) fn overdue_counts(
        &self,
        definitions: impl Iterator<Item = i64>,
    ) -> Result<BTreeMap<i64, i64>, SearchError> {
        let (selections, mut counts) = (self.overdue_selections()?, BTreeMap::new());
        for definition in definitions.filter(|it| selections.contains_key(it)) {
            let sql = format!("SELECT count(DISTINCT key) FROM ({OVERDUE}) WHERE definition = ?");
            self.running.rows(&Sql::new(sql, [definition.into()]), |row| {
                counts.insert(definition, row.get(0)?);
                Ok(true)
            })?;
        }
        for document in self.recent_documents() {
            if let Some(instance) = document.instances.first()
                && let Some(count) = counts.get_mut(&instance.definition)
            {
                *count += i64::from(selections[&instance.definition].has_document(document));
            }
        }
        Ok(counts)
    }
}
