//! Commands for cluster variables.

use tidemill_core::ids::PartitionId;
use tidemill_record::value::ClusterVariableValue;
use tidemill_record::{
    ClusterVariableIntent, ClusterVariableScope, Document, PackedValue, ValueType, json_to_message_pack,
};

use super::{Command, Header, Scratch, put_value};
use crate::error::{ApiError, excerpt, invalid};
use crate::route::Route;
use crate::tenant::{Tenants, check_tenant};
use crate::variables::read_document;

// These limits are Camunda's.
const NAME_CHARACTERS_MAX: usize = 256;
const METADATA_ENTRIES_MAX: usize = 100;

#[derive(Clone, Debug)]
pub struct ChangeClusterVariable {
    /// CREATE, UPDATE or DELETE.
    pub intent: ClusterVariableIntent,
    /// `None` for a global variable.
    pub tenant_id: Option<String>,
    pub name: String,
    /// JSON text.
    pub value: String,
    /// A JSON object, or empty for none.
    pub metadata: String,
}

/// Checks the name of a cluster variable.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn check_cluster_variable_name(name: &str) -> Result<(), ApiError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_~@.+-".contains(&byte);
    // URLs cannot have the segments `.` and `..`.
    if (1..=NAME_CHARACTERS_MAX).contains(&name.len())
        && name.bytes().all(is_allowed)
        && !matches!(name, "." | "..")
    {
        return Ok(());
    }
    Err(invalid(format!(
        "The provided name '{}' is not valid. It must have 1 to {NAME_CHARACTERS_MAX} letters, digits and characters of \
         '_~@.+-'.",
        excerpt(name)
    )))
}

fn check_metadata(metadata: Document<'_>) -> Result<(), ApiError> {
    use tidemill_record::message_pack::{Reader, Token};
    if metadata.entries().count() > METADATA_ENTRIES_MAX {
        return Err(invalid(format!(
            "The value for metadata must have at most {METADATA_ENTRIES_MAX} entries."
        )));
    }
    let is_allowed = |value| {
        matches!(
            Reader::new(value).token(),
            Some(Token::Text(_) | Token::Signed(_) | Token::Unsigned(_) | Token::Float(_))
        )
    };
    match metadata.entries().find(|(_, value)| !is_allowed(value)) {
        Some((key, _)) => {
            Err(invalid(format!("The value for metadata.{} must be a string or a number.", excerpt(key))))
        }
        None => Ok(()),
    }
}

impl Command for ChangeClusterVariable {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        check_tenant("ClusterVariable", self.tenant_id.as_deref().unwrap_or_default(), &scratch.tenant)?;
        check_cluster_variable_name(&self.name)?;
        read_document(&self.metadata, &mut scratch.document)?;
        check_metadata(Document(&scratch.document))?;
        let mut packed = Vec::new();
        json_to_message_pack(&self.value, &mut packed)
            .map_err(|error| invalid(format!("The provided value cannot be stored: {error}")))?;
        let (scope, route) = match self.tenant_id {
            None => (ClusterVariableScope::Global, Route::Catalog),
            Some(_) => (ClusterVariableScope::Tenant, Route::Deployment),
        };
        let value = ClusterVariableValue {
            name: &self.name,
            value: PackedValue(&packed),
            scope,
            metadata: Document(&scratch.document),
            ..ClusterVariableValue::default()
        };
        put_value(&value, &mut scratch.value);
        Ok(Header::without_key(ValueType::ClusterVariable, self.intent, route))
    }

    fn tenants(&self) -> Tenants<'_> {
        self.tenant_id.as_deref().map_or(Tenants::None, Tenants::One)
    }
}

/// Sends the global variables to the topic with this first partition. The response comes when all partitions have them.
#[derive(Debug)]
pub struct CopyClusterVariables(pub PartitionId);

impl Command for CopyClusterVariables {
    fn encode(&self, scratch: &mut Scratch) -> Result<Header, ApiError> {
        put_value(
            &ClusterVariableValue { first_partition: self.0.into(), ..Default::default() },
            &mut scratch.value,
        );
        Ok(Header::without_key(ValueType::ClusterVariable, ClusterVariableIntent::Copy, Route::Catalog))
    }
}
