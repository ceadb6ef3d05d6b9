//! Reserves a prefix for one cluster. Document IDs are unique only within a cluster, so two would overwrite each other's.
//!
//! The owner is the metadata of an otherwise empty component template, which no retention policy deletes.

use serde_json::json;
use tidemill_cluster::Lineage;
use tidemill_sinks::Failure;

use super::api::Api;
use super::templates::Indices;

/// Claims the prefix, or checks that it belongs to this cluster or a relative. Indices without an owner come from Zeebe or from
/// a release before 0.6, and only a sink that `has_exported` to them may claim them.
pub fn claim(api: &Api, indices: &Indices, lineage: &Lineage, has_exported: bool) -> Result<(), Failure> {
    let (prefix, name) = (&indices.prefix, format!("{}_tidemill_owner", indices.prefix));
    let path = format!("/_component_template/{name}");
    let read = || {
        let owner = |found: serde_json::Value| {
            found["component_templates"][0]["component_template"]["_meta"]["cluster"]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        api.call_unless(&[404], "GET", &path, None).map(|found| found.map(owner))
    };
    let refusal = |reason: &str| Failure::from(format!("the prefix {prefix} at {} {reason}", api.origin()));
    let owner = match read()? {
        Some(owner) => owner,
        None => {
            let has_indices = || {
                let found =
                    api.call_unless(&[404], "GET", &format!("/_resolve/index/{}", indices.pattern()), None)?;
                Ok::<_, Failure>(
                    found.is_some_and(|it| it["indices"].as_array().is_some_and(|all| !all.is_empty())),
                )
            };
            if has_exported || !has_indices()? {
                let template = json!({ "template": {}, "_meta": { "cluster": lineage.json() } });
                // Another broker may have been faster.
                api.call_unless(&[400, 409], "PUT", &format!("{path}?create=true"), Some(&template))?;
            }
            read()?.ok_or_else(|| {
                refusal("has indices that this sink has not written; set another prefix, or delete them")
            })?
        }
    };
    lineage.refusal_by(&owner).map_or(Ok(()), Err).map_err(|reason| {
        refusal(&format!(
            "{reason}; set another prefix, or delete its indices and the component template {name}"
        ))
    })
}
