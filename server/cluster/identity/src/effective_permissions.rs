//! Effective permissions, each of which may be limited to certain processes or decisions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidemill_core::InvalidValue;
use tidemill_record::task_pattern::TaskPattern;

use crate::limits::{ID_PATTERN_BYTES_MAX, ID_PATTERN_COUNT_MAX};
use crate::{Permission, Permissions};

/// Patterns of ids, such as `order-*`.
pub type IdPatterns = Arc<[String]>;

/// A set of permissions with their id patterns. A permission without patterns applies to all ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EffectivePermissions {
    permissions: Permissions,
    limits: BTreeMap<Permission, IdPatterns>,
}

impl From<Permissions> for EffectivePermissions {
    fn from(permissions: Permissions) -> Self {
        Self { permissions, limits: BTreeMap::new() }
    }
}

impl EffectivePermissions {
    /// Parses a permission of a role: `process:start`, `process:start@order-*` or `task:read@order-*[assignee]`.
    ///
    /// # Errors
    /// The permission is unknown, or cannot have this pattern.
    pub fn parse(text: &str) -> Result<Self, InvalidValue> {
        let (name, pattern) = text.split_once('@').map_or((text, None), |(name, it)| (name, Some(it)));
        let permission: Permission = name.parse()?;
        let allowance = Self::from(Permissions::of(&[permission]));
        let Some(pattern) = pattern else { return Ok(allowance) };
        if !permission.is_by_id() {
            return Err(InvalidValue(format!("{permission} cannot be limited to specific ids")));
        }
        let ids = if permission.is_for_tasks() { TaskPattern::parse(pattern).process } else { pattern };
        if permission.is_for_tasks() && ids.contains('[') {
            let message = format!("'{text}' must end with [assignee], [candidateUsers] or [candidateGroups]");
            return Err(InvalidValue(message));
        }
        let is_valid = (1..=ID_PATTERN_BYTES_MAX).contains(&ids.len())
            && !ids.contains(|it: char| it.is_whitespace() || it.is_control() || r"?\[]".contains(it));
        if !is_valid {
            return Err(InvalidValue(format!(
                "'{text}' needs a process or decision id after the @, or a pattern such as order-*"
            )));
        }
        Ok(Self { limits: BTreeMap::from([(permission, Arc::from([pattern.to_owned()]))]), ..allowance })
    }

    #[must_use]
    pub(crate) fn union(self, other: &Self) -> Self {
        let mut limits = BTreeMap::new();
        for permission in self.permissions.union(other.permissions).iter() {
            let sides = [&self, other].into_iter().filter(|side| side.permissions.contains(permission));
            // An unrestricted grant on either side makes the result unrestricted.
            let patterns: Option<Vec<&IdPatterns>> = sides.map(|side| side.limits.get(&permission)).collect();
            if let Some(patterns) = patterns {
                let all: BTreeSet<&String> =
                    patterns.into_iter().flat_map(|patterns| patterns.iter()).collect();
                limits.insert(permission, all.into_iter().cloned().collect());
            }
        }
        Self { permissions: self.permissions.union(other.permissions), limits }
    }

    /// Adds the permissions that its permissions [include](Permission::parent), with the same limits.
    #[must_use]
    pub fn with_included(&self) -> Self {
        let mut all = self.clone();
        for &permission in Permission::ALL {
            let ancestors = std::iter::successors(permission.parent(), |it| it.parent());
            for ancestor in ancestors.filter(|it| self.contains(*it)) {
                let limits = self.ids(ancestor).map(|ids| (permission, ids.clone())).into_iter().collect();
                all = all.union(&Self { permissions: Permissions::of(&[permission]), limits });
            }
        }
        all
    }

    /// Checks that no permission has more than [`ID_PATTERN_COUNT_MAX`] patterns.
    pub(crate) fn check(&self) -> Result<(), String> {
        match self.limits.iter().find(|(_, patterns)| patterns.len() > ID_PATTERN_COUNT_MAX) {
            Some((permission, _)) => {
                Err(format!("{permission} has more than {ID_PATTERN_COUNT_MAX} patterns"))
            }
            None => Ok(()),
        }
    }

    /// All permissions, including those that are limited to certain ids.
    pub fn permissions(&self) -> Permissions {
        self.permissions
    }

    /// Whether the permission is granted for at least some ids.
    pub fn contains(&self, permission: Permission) -> bool {
        self.permissions.contains(permission)
    }

    /// The patterns to which a permission is limited; `None` if it has no limit.
    pub fn ids(&self, permission: Permission) -> Option<&IdPatterns> {
        self.limits.get(&permission)
    }

    /// Whether a permission is unrestricted here, or has every pattern that it has in `other`.
    pub(crate) fn covers(&self, other: &Self, permission: Permission) -> bool {
        match (self.ids(permission), other.ids(permission)) {
            (None, _) => self.contains(permission),
            (Some(_), None) => false,
            (Some(ids), Some(others)) => others.iter().all(|other| ids.contains(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_merged_unless_one_grant_is_unrestricted() {
        let read = |text: &str| EffectivePermissions::parse(text).unwrap();
        let (orders, bills) = (read("process:start@order-*"), read("process:start@bill"));
        let both = orders.clone().union(&bills).union(&read("process:read"));
        assert_eq!(both.ids(Permission::ProcessStart).unwrap().as_ref(), ["bill", "order-*"]);
        assert!(both.contains(Permission::ProcessRead) && both.ids(Permission::ProcessRead).is_none());
        assert!(
            both.covers(&bills, Permission::ProcessStart) && !bills.covers(&both, Permission::ProcessStart)
        );
        let all = both.clone().union(&read("process:start"));
        assert_eq!(all.ids(Permission::ProcessStart), None);
        assert!(all.covers(&both, Permission::ProcessStart) && !both.covers(&all, Permission::ProcessStart));
    }

    #[test]
    fn process_permissions_include_those_for_tasks() {
        let read = |text: &str| EffectivePermissions::parse(text).unwrap();
        let all = read("process:work@order").union(&read("task:claim@*[assignee]")).with_included();
        assert_eq!(all.ids(Permission::TaskClaim).unwrap().as_ref(), ["*[assignee]", "order"]);
        assert_eq!(all.ids(Permission::TaskComplete).unwrap().as_ref(), ["order"]);
        assert!(!all.contains(Permission::TaskRead));
        assert_eq!(read("task:complete").with_included(), read("task:complete"));
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        for (text, expected) in [
            ("system:read@x", "cannot be limited"),
            ("process:deploy@x", "cannot be limited"),
            ("process:read@", "after the @"),
            ("process:read@a b", "after the @"),
            ("process:read@*[assignee]", "after the @"),
            ("task:read@[assignee]", "after the @"),
            ("task:read@*[owner]", "must end with [assignee]"),
            ("process:fly@x", "unknown permission 'process:fly'"),
        ] {
            assert!(EffectivePermissions::parse(text).unwrap_err().0.contains(expected), "{text}");
        }
    }
}
