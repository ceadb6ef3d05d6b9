//! Queries of deployed processes.

use tidemill_record::value::ProcessValue;

use super::{LatestProcessRow, NumberRow, State, texts_hash};
use crate::table::text_hash_wide;

impl State {
    /// A process by key.
    pub fn process(&self, key: i64) -> Option<ProcessValue<'_>> {
        self.processes.row(&key)
    }

    /// Whether new instances of a definition can be created.
    pub fn is_available(&self, key: i64) -> bool {
        self.processes.contains(&key) && !self.deleting.contains(&key)
    }

    /// The newest matching definition that was deleted but still has instances on this partition.
    pub fn draining_process(&self, matches: impl Fn(&ProcessValue<'_>) -> bool) -> Option<ProcessValue<'_>> {
        self.deleting.range_from(i64::MIN).filter_map(|key| self.process(key)).filter(matches).last()
    }

    /// The latest version of a process id.
    pub fn latest_process(&self, bpmn_process_id: &str) -> Option<LatestProcessRow<'_>> {
        let row: LatestProcessRow<'_> = self.latest_processes.row(&text_hash_wide(bpmn_process_id))?;
        assert_eq!(row.bpmn_process_id, bpmn_process_id, "two process ids share a hash");
        Some(row)
    }

    /// The key of a version of a process id.
    pub fn process_version(&self, bpmn_process_id: &str, version: i32) -> Option<i64> {
        let row: NumberRow =
            self.process_versions.row(&(text_hash_wide(bpmn_process_id), i64::from(version)))?;
        Some(row.number)
    }

    /// The key of the process with this id in a deployment.
    pub fn process_of_deployment(&self, deployment_key: i64, bpmn_process_id: &str) -> Option<i64> {
        let key = (deployment_key, text_hash_wide(bpmn_process_id));
        let row: NumberRow = self.processes_of_deployment.row(&key)?;
        Some(row.number)
    }

    /// Like [`Self::tagged_process`], but falls back to a draining version, so that its use is rejected with that reason.
    pub fn tagged_or_draining_process(&self, bpmn_process_id: &str, version_tag: &str) -> Option<i64> {
        let is_tagged =
            |it: &ProcessValue<'_>| it.bpmn_process_id == bpmn_process_id && it.version_tag == version_tag;
        let draining = || Some(self.draining_process(is_tagged)?.process_definition_key);
        self.tagged_process(bpmn_process_id, version_tag).or_else(draining)
    }

    /// The key of the latest process with this id and version tag.
    pub fn tagged_process(&self, bpmn_process_id: &str, version_tag: &str) -> Option<i64> {
        let row: NumberRow = self.tagged_processes.row(&texts_hash(&[bpmn_process_id, version_tag]))?;
        Some(row.number)
    }
}
