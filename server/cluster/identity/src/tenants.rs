//! The tenants that a caller is assigned to.

use std::collections::BTreeSet;

/// The tenant of everything that names none.
pub const DEFAULT_TENANT: &str = "<default>";

/// For whom a caller may act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantScope {
    /// For every tenant.
    All,
    /// For these.
    Only(BTreeSet<String>),
}

impl Default for TenantScope {
    fn default() -> Self {
        Self::Only(BTreeSet::from([DEFAULT_TENANT.to_owned()]))
    }
}

impl TenantScope {
    /// Reads a list of ids, in which `*` stands for all.
    pub(crate) fn of(ids: &[String]) -> Self {
        if ids.iter().any(|id| id == "*") { Self::All } else { Self::Only(ids.iter().cloned().collect()) }
    }

    /// Those of either.
    pub(crate) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Only(mut one), Self::Only(other)) => {
                one.extend(other);
                Self::Only(one)
            }
            _ => Self::All,
        }
    }

    /// Whether all of the others are among them.
    pub(crate) fn covers(&self, others: &Self) -> bool {
        match (self, others) {
            (Self::All, _) => true,
            (Self::Only(_), Self::All) => false,
            (Self::Only(ids), Self::Only(others)) => others.is_subset(ids),
        }
    }

    /// Whether a tenant is among them; none, or an empty one, is the default tenant.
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
    fn nobody_but_the_assigned_ones() {
        let scope = TenantScope::of(&["acme".to_owned()]);
        assert!(scope.contains("acme"));
        for other in ["", "<default>", "acm", "ACME"] {
            assert!(!scope.contains(other), "{other:?}");
        }
        let both = scope.clone().and(TenantScope::default());
        assert!(both.contains("acme") && both.contains(" ") && !both.contains("other"));
        assert!(both.covers(&scope) && !scope.covers(&both) && !both.covers(&TenantScope::All));
        assert_eq!(scope.and(TenantScope::of(&["*".to_owned()])), TenantScope::All);
    }
}
