//! RPA scripts and generic resources: files that the engine only stores, for workers to fetch.

use tidemill_model::encoding;
use tidemill_record::serde_json::{self, Value};
use tidemill_record::value::{DeploymentResource, ResourceValue};

use crate::context::Context;

const BPMN_NAMESPACE: &str = "http://www.omg.org/spec/BPMN/20100524/MODEL";

/// The identity of a resource.
#[derive(Clone, Debug)]
pub struct Resource {
    /// The id.
    pub id: String,
    /// The version tag; empty for none.
    version_tag: String,
}

/// Reads the id and the version tag of an RPA script.
///
/// # Errors
/// The reason why the script is invalid.
pub(crate) fn read_rpa(name: &str, content: &[u8]) -> Result<Resource, String> {
    let text = encoding::decode(content).map_err(|error| format!("'{name}': {error}"))?;
    let script: Value = serde_json::from_str(&text)
        .map_err(|error| format!("'{name}': Expected an RPA script in JSON, but found an error: {error}"))?;
    let Some(id) = script["id"].as_str().filter(|id| !id.trim().is_empty()) else {
        return Err(format!("'{name}': Expected the id of the RPA script to be a string that is not blank"));
    };
    let version_tag = match &script["versionTag"] {
        Value::Null => String::new(),
        Value::String(tag) => tag.clone(),
        _ => return Err(format!("'{name}': Expected the version tag of the RPA script to be a string")),
    };
    Ok(Resource { id: id.to_owned(), version_tag })
}

/// A generic resource, whose id is its name.
///
/// # Errors
/// The file has no name, or it is a BPMN model with the wrong extension, which would be stored but never run.
pub(crate) fn read_generic(name: &str, content: &[u8]) -> Result<Resource, String> {
    let is_model = |text: &str| text.trim_start().starts_with('<') && text.contains(BPMN_NAMESPACE);
    if name.trim().is_empty() || encoding::decode(content).is_ok_and(|text| is_model(&text)) {
        return Err(format!("\n'{name}': unknown resource type"));
    }
    Ok(Resource { id: name.to_owned(), version_tag: String::new() })
}

/// A resource of the deployment, with its key and version.
pub struct PlannedResource<'r> {
    name: &'r str,
    checksum: [u8; 16],
    resource: Resource,
    key: i64,
    version: i32,
    /// The deployment that created this version, for a duplicate.
    pub duplicate_of: Option<i64>,
}

impl<'r> PlannedResource<'r> {
    /// Plans a resource. It is a duplicate if name and content equal those of the latest version.
    pub fn new(
        context: &mut Context<'_, '_, '_>,
        file: DeploymentResource<'r>,
        checksum: [u8; 16],
        resource: Resource,
    ) -> Self {
        let name = file.resource_name;
        let latest = context.state.latest_resource(&resource.id).and_then(|key| context.state.resource(key));
        let mut planned = Self { name, checksum, resource, key: -1, version: -1, duplicate_of: None };
        match latest.filter(|row| row.checksum == checksum && row.resource_name == name) {
            Some(row) => {
                (planned.key, planned.version, planned.duplicate_of) =
                    (row.resource_key, row.version, Some(row.deployment_key));
            }
            None => planned.make_new_version(context),
        }
        planned
    }

    /// Assigns a new key and version.
    pub fn make_new_version(&mut self, context: &mut Context<'_, '_, '_>) {
        self.version = context.state.highest_resource_version(&self.resource.id) + 1;
        (self.key, self.duplicate_of) = (context.next_key(), None);
    }

    /// The entry for the DEPLOYMENT record.
    pub fn metadata(&self, deployment_key: i64) -> ResourceValue<'_> {
        ResourceValue {
            resource_id: &self.resource.id,
            version: self.version,
            version_tag: &self.resource.version_tag,
            resource_key: self.key,
            resource_name: self.name,
            checksum: &self.checksum,
            is_duplicate: self.duplicate_of.is_some(),
            deployment_key: self.duplicate_of.unwrap_or(deployment_key),
            ..ResourceValue::default()
        }
    }
}
