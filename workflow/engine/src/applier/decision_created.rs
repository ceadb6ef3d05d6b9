//! DECISION CREATED: stores a version of a decision.

use tidemill_record::value::DecisionValue;

use super::ApplierContext;
use crate::state::{LatestDecisionRow, NumberRow, texts_hash};
use crate::table::text_hash_wide;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let value: DecisionValue<'_> = context.value();
    let key = value.decision_key;
    let id = text_hash_wide(value.decision_id);
    let state = &mut *context.state;
    state.decisions.put(&mut state.undo, key, &value);
    let index_key = (value.decision_requirements_key, id);
    state.decisions_of_requirements.put(&mut state.undo, index_key, &NumberRow { number: key });
    let number = NumberRow { number: key };
    state.decision_versions.put(&mut state.undo, (id, value.version.into()), &number);
    state.decisions_of_deployment.put(&mut state.undo, (value.deployment_key, id), &number);
    if !value.version_tag.is_empty()
        && state.tagged_decision(value.decision_id, value.version_tag) < Some(key)
    {
        let tagged = texts_hash(&[value.decision_id, value.version_tag]);
        state.tagged_decisions.put(&mut state.undo, tagged, &number);
    }
    let latest = state.latest_decision(value.decision_id);
    if latest.is_none_or(|latest| latest.version < value.version) {
        let row = LatestDecisionRow { id: value.decision_id, version: value.version, key };
        state.latest_decisions.put(&mut state.undo, id, &row);
    }
}
