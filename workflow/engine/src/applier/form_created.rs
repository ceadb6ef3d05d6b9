//! FORM CREATED: stores a version of a form.

use tidemill_record::value::FormValue;

use super::ApplierContext;
use crate::state::{LatestFormRow, NumberRow, texts_hash};
use crate::table::text_hash_wide;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let value: FormValue<'_> = context.value();
    let (key, id) = (value.form_key, text_hash_wide(value.form_id));
    let state = &mut *context.state;
    state.forms.put(&mut state.undo, key, &value);
    state.form_versions.put(&mut state.undo, (id, value.version.into()), &NumberRow { number: key });
    let number = NumberRow { number: key };
    state.forms_of_deployment.put(&mut state.undo, (value.deployment_key, id), &number);
    if !value.version_tag.is_empty() && state.tagged_form(value.form_id, value.version_tag) < Some(key) {
        let tagged = texts_hash(&[value.form_id, value.version_tag]);
        state.tagged_forms.put(&mut state.undo, tagged, &number);
    }
    // Distributed deployments can arrive in any order.
    let (version, form_key) =
        state.latest_form(value.form_id).map_or((0, -1), |it| (it.highest_version, it.form_key));
    let row = LatestFormRow {
        form_id: value.form_id,
        highest_version: version.max(value.version),
        form_key: form_key.max(key),
    };
    state.latest_forms.put(&mut state.undo, id, &row);
}
