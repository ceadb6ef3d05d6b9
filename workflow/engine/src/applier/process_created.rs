//! PROCESS CREATED: stores a version of a process.

use tidemill_record::value::ProcessValue;

use super::ApplierContext;
use crate::state::{LatestProcessRow, NumberRow, texts_hash};
use crate::table::text_hash_wide;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessValue<'_> = context.value();
    let key = value.process_definition_key;
    let id = text_hash_wide(value.bpmn_process_id);
    let state = &mut *context.state;
    state.processes.put(&mut state.undo, key, &value);
    state.process_versions.put(&mut state.undo, (id, i64::from(value.version)), &NumberRow { number: key });
    let number = NumberRow { number: key };
    state.processes_of_deployment.put(&mut state.undo, (value.deployment_key, id), &number);
    if !value.version_tag.is_empty()
        && state.tagged_process(value.bpmn_process_id, value.version_tag) < Some(key)
    {
        let tagged = texts_hash(&[value.bpmn_process_id, value.version_tag]);
        state.tagged_processes.put(&mut state.undo, tagged, &number);
    }
    // Distributed deployments can arrive in any order, also after the deletion of other versions.
    let latest = state.latest_process(value.bpmn_process_id).unwrap_or_default();
    let available_version = state.process(latest.process_definition_key).map_or(0, |process| process.version);
    if available_version < value.version {
        let row = LatestProcessRow {
            bpmn_process_id: value.bpmn_process_id,
            version: latest.version.max(value.version),
            process_definition_key: key,
        };
        state.latest_processes.put(&mut state.undo, id, &row);
    }
}
