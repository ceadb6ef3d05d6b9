//! Tenant checks. Multi-tenancy exists only through topics: a request may name the default tenant or its topic's.

use tidemill_record::DEFAULT_TENANT;

use crate::error::{ApiError, excerpt, invalid};

/// The tenants that a request names.
#[derive(Clone, Copy, Debug)]
pub enum Tenants<'a> {
    /// The request has no tenant field.
    None,
    /// One, perhaps empty.
    One(&'a str),
    /// Any number.
    Many(&'a [String]),
}

impl<'a> Tenants<'a> {
    /// The number of tenants.
    pub fn len(self) -> usize {
        match self {
            Self::None => 0,
            Self::One(_) => 1,
            Self::Many(all) => all.len(),
        }
    }

    /// Whether none is named.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// Iterates over the tenant ids.
    pub fn iter(self) -> impl Iterator<Item = &'a str> {
        let (one, many) = match self {
            Self::None => (None, &[][..]),
            Self::One(tenant) => (Some(tenant), &[][..]),
            Self::Many(all) => (None, all),
        };
        one.into_iter().chain(many.iter().map(String::as_str))
    }
}

/// The id by which clients know the tenant of a topic. A topic without one belongs to the default tenant.
pub fn public_id(tenant: &str) -> &str {
    if tenant.is_empty() { DEFAULT_TENANT } else { tenant }
}

/// Whether an id means the default tenant. As in Zeebe, a blank one does.
pub fn is_default(tenant_id: &str) -> bool {
    tenant_id.trim().is_empty() || tenant_id == DEFAULT_TENANT
}

/// Checks that a request may name this tenant in a topic of tenant `own` (empty for none).
///
/// # Errors
/// INVALID_ARGUMENT, with Zeebe's message.
pub fn check_tenant(rpc: &str, tenant_id: &str, own: &str) -> Result<(), ApiError> {
    if is_default(tenant_id) || tenant_id == own {
        return Ok(());
    }
    let shown = excerpt(tenant_id);
    Err(invalid(format!(
        "Expected to handle gRPC request {rpc} with tenant identifier '{shown}', \
         but multi-tenancy is disabled"
    )))
}

/// Like [`check_tenant`], for several.
///
/// # Errors
/// INVALID_ARGUMENT.
pub fn check_tenants(rpc: &str, tenant_ids: &[String], own: &str) -> Result<(), ApiError> {
    tenant_ids.iter().try_for_each(|tenant_id| check_tenant(rpc, tenant_id, own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_tenant_and_the_topics_own_pass() {
        assert!(
            check_tenants("ActivateJobs", &[String::new(), " \t".to_owned(), "<default>".to_owned()], "")
                .is_ok()
        );
        assert!(check_tenant("DeployResource", "abc", "abc").is_ok());
        for own in ["", "other"] {
            let error = check_tenant("DeployResource", "abc", own).unwrap_err();
            assert_eq!(
                error.message.as_str(),
                "Expected to handle gRPC request DeployResource with tenant identifier 'abc', \
                 but multi-tenancy is disabled"
            );
        }
    }
}
