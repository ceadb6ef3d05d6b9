//! Keeps changes through the API from locking out all administrators, the callers with `system:change`.

use std::collections::BTreeSet;

use super::{AccessError, AccessFile, Directory};
use crate::Permission;

/// How callers can log in, which decides the entries that can apply to them.
#[derive(Clone, Copy)]
pub(crate) struct LoginMethods {
    pub(crate) has_certificates: bool,
    pub(crate) has_tokens: bool,
    /// Whether tokens list groups, whose members only the provider knows.
    pub(crate) has_token_groups: bool,
}

/// A property of a caller that makes it an administrator.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Administrator<'a> {
    User(&'a str),
    Group(&'a str),
    Claim(&'a str, &'a str),
}

fn administrators(directory: &Directory, methods: LoginMethods) -> BTreeSet<Administrator<'_>> {
    let file = directory.file();
    let is_granted = |roles: &[String], groups: &[String]| {
        let inherited = groups.iter().filter_map(|id| file.groups.get(id)).flat_map(|group| &group.roles);
        let mut permissions =
            roles.iter().chain(inherited).filter_map(|role| directory.role_permissions(role));
        permissions.any(|it| it.contains(Permission::SystemChange))
    };
    let users = file.users.iter().filter(|(_, user)| {
        let can_log_in = user.password.is_some() || methods.has_certificates || methods.has_tokens;
        can_log_in && is_granted(&user.roles, &user.groups)
    });
    let groups = file.groups.iter().filter(|(_, it)| methods.has_token_groups && is_granted(&it.roles, &[]));
    let rules = file.claims.iter().filter(|it| methods.has_tokens && is_granted(&it.roles, &it.groups));
    (users.map(|(name, _)| Administrator::User(name)))
        .chain(groups.map(|(id, _)| Administrator::Group(id)))
        .chain(rules.map(|rule| Administrator::Claim(&rule.claim, &rule.value)))
        .collect()
}

impl AccessFile {
    /// Checks that one of the previous administrators remains. A rule with a new value does not count, because it may
    /// match no token.
    pub(crate) fn check_administrators(&self, methods: LoginMethods) -> Result<(), AccessError> {
        let before = Directory::of(self.before.clone()).map_err(AccessError::Invalid)?;
        let before = administrators(&before, methods);
        if before.is_empty() || !before.is_disjoint(&administrators(&*self.validate()?, methods)) {
            return Ok(());
        }
        let message = "This change would remove the last administrator. First give another user a role with the \
                       permission system:change, such as admin";
        Err(AccessError::Invalid(message.to_owned()))
    }
}
