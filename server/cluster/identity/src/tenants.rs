//! The tenants that a caller is assigned to.

use std::collections::BTreeSet;

/// The tenant that applies when none is specified.
pub const DEFAULT_TENANT: &str = "<default>";

/// The tenants that a caller may access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantScope {
    /// All tenants.
    All,
    /// Only the listed tenants.
    Only(BTreeSet<String>),
}

impl Default for TenantScope {
    fn default() -> Self {
        Self::Only(BTreeSet::from([DEFAULT_TENANT.to_owned()]))
    }
}

impl TenantScope {
    /// Converts a list of ids, in which `*` means all tenants.
    pub(crate) fn of(ids: &[String]) -> Self {
        if ids.iter().any(|id| id == "*") { Self::All } else { Self::Only(ids.iter().cloned().collect()) }
    }

    pub(crate) fn union(self, other: Self) -> Self {
        match (self, other) {
            (Self::Only(mut one), Self::Only(other)) => {
                one.extend(other);
                Self::Only(one)
            }
            _ => Self::All,
        }
    }

    /// Whether this scope is a superset of `others`.
    pub(crate) fn covers(&self, others: &Self) -> bool {
        match (self, others) {
            (Self::All, _) => true,
            (Self::Only(_), Self::All) => false,
            (Self::Only(ids), Self::Only(others)) => others.is_subset(ids),
        }
    }

    /// Whether the scope includes a tenant. A blank id means the default tenant.
    pub fn contains(&self, tenant: &str) -> bool {
        let tenant = if tenant.trim().is_empty() { DEFAULT_TENANT } else { tenant };
        match self {
            Self::All => true,
            Self::Only(ids) => ids.contains(tenant),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scope_contains_only_the_assigned_tenants() {
        let scope = TenantScope::of(&["acme".to_owned()]);
        assert!(scope.contains("acme"));
        for other in ["", "<default>", "acm", "ACME"] {
            assert!(!scope.contains(other), "{other:?}");
        }
        let both = scope.clone().union(TenantScope::default());
        assert!(both.contains("acme") && both.contains(" ") && !both.contains("other"));
        assert!(both.covers(&scope) && !scope.covers(&both) && !both.covers(&TenantScope::All));
        assert_eq!(scope.union(TenantScope::of(&["*".to_owned()])), TenantScope::All);
    }
}
