//! The built-in roles.

use super::{EffectivePermissions, Permission, Permissions};

/// A role whose permissions are predefined.
#[derive(Debug)]
pub struct BuiltInRole {
    /// The name that is used in files and flags.
    pub name: &'static str,
    /// A description of the intended users.
    pub meaning: &'static str,
    permissions: Permissions,
    /// Further permissions, in the syntax of a users file.
    limited: &'static [&'static str],
}

impl BuiltInRole {
    /// Its permissions in the syntax of a users file.
    pub fn permission_texts(&self) -> Vec<String> {
        let names = self.permissions.iter().map(Permission::name).chain(self.limited.iter().copied());
        names.map(str::to_owned).collect()
    }

    /// The role's permissions with their patterns.
    pub fn effective_permissions(&self) -> EffectivePermissions {
        let limited = self
            .limited
            .iter()
            .map(|text| EffectivePermissions::parse(text).expect("built-in permissions are valid"));
        limited.fold(self.permissions.into(), |all: EffectivePermissions, one| all.union(&one))
    }
}

/// The role for people who work on their own tasks. A custom role of this name, allowed in release 0.3, overrides it.
pub(crate) const CLERK: &str = "clerk";

/// All built-in roles.
pub const ROLES: [BuiltInRole; 5] = [
    BuiltInRole {
        name: "admin",
        meaning: "full access to all tenants",
        permissions: Permissions::roots(),
        limited: &[],
    },
    BuiltInRole {
        name: "operator",
        meaning: "people who deploy and operate processes",
        permissions: Permissions::of(&[
            Permission::ProcessRead,
            Permission::ProcessDeploy,
            Permission::ProcessStart,
            Permission::ProcessWork,
            Permission::ProcessChange,
            Permission::DecisionRead,
            Permission::DecisionEvaluate,
            Permission::DocumentRead,
            Permission::DocumentCreate,
            Permission::DocumentDelete,
            Permission::TopicRead,
            Permission::SystemRead,
        ]),
        limited: &[],
    },
    BuiltInRole {
        name: "worker",
        meaning: "applications that start instances and work on jobs",
        permissions: Permissions::of(&[
            Permission::ProcessStart,
            Permission::ProcessWork,
            Permission::DecisionEvaluate,
            Permission::DocumentRead,
            Permission::DocumentCreate,
            Permission::DocumentDelete,
        ]),
        limited: &[],
    },
    BuiltInRole {
        name: "reader",
        meaning: "read-only access for people and monitoring systems",
        permissions: Permissions::of(&[
            Permission::ProcessRead,
            Permission::DecisionRead,
            Permission::DocumentRead,
            Permission::TopicRead,
            Permission::SystemRead,
        ]),
        limited: &[],
    },
    BuiltInRole {
        name: CLERK,
        meaning: "people who submit start forms and work on the tasks that are assigned or offered to them",
        permissions: Permissions::of(&[Permission::DocumentCreate, Permission::FormStart]),
        limited: &[
            "task:read@*[assignee]",
            "task:read@*[candidateUsers]",
            "task:read@*[candidateGroups]",
            "task:claim@*[candidateUsers]",
            "task:claim@*[candidateGroups]",
            "task:update@*[assignee]",
        ],
    },
];

pub(crate) fn built_in(name: &str) -> Option<&'static BuiltInRole> {
    ROLES.iter().find(|role| role.name == name)
}

/// Whether no custom role can have this name.
pub(crate) fn is_reserved(name: &str) -> bool {
    name != CLERK && built_in(name).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_admins_change_the_cluster_and_see_all_tenants() {
        for role in &ROLES[1..] {
            for permission in [Permission::SystemChange, Permission::TopicCreate, Permission::TenantAll] {
                assert!(!role.permissions.contains(permission), "{} has {permission}", role.name);
            }
        }
        assert!(built_in("reader").unwrap().permissions.iter().all(Permission::is_read));
    }
}
