//! References to the entries of the users file and to the lists in them.

/// An entry of the users file, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// A person or an application.
    User(&'a str),
    /// A group of users.
    Group(&'a str),
    /// A custom role.
    Role(&'a str),
    /// A tenant.
    Tenant(&'a str),
    /// A claim mapping rule.
    Rule(&'a str),
}

impl<'a> Entry<'a> {
    /// The entry's name or id.
    pub fn name(self) -> &'a str {
        match self {
            Self::User(name)
            | Self::Group(name)
            | Self::Role(name)
            | Self::Tenant(name)
            | Self::Rule(name) => name,
        }
    }

    /// The noun for error messages.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::User(_) => "user",
            Self::Group(_) => "group",
            Self::Role(_) => "role",
            Self::Tenant(_) => "tenant",
            Self::Rule(_) => "rule",
        }
    }

    /// The TOML section that contains the entry.
    pub(super) fn section(self) -> &'static str {
        match self {
            Self::User(_) => "users",
            Self::Group(_) => "groups",
            Self::Role(_) => "roles",
            Self::Tenant(_) => "tenants",
            Self::Rule(_) => "claims",
        }
    }

    /// The list through which this entry is assigned to other entries.
    pub(super) fn assigned_through(self) -> Option<List> {
        match self {
            Self::Group(_) => Some(List::Groups),
            Self::Role(_) => Some(List::Roles),
            Self::Tenant(_) => Some(List::Tenants),
            Self::User(_) | Self::Rule(_) => None,
        }
    }
}

/// A list of assignments in an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum List {
    /// Group memberships.
    Groups,
    /// Assigned roles.
    Roles,
    /// Assigned tenants.
    Tenants,
}

impl List {
    /// The list's key in the file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Roles => "roles",
            Self::Tenants => "tenants",
        }
    }
}
