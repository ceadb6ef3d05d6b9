//! What the users file has entries for, and the lists in them.

/// An entry of the users file, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// A person or an application.
    User(&'a str),
    /// A group of them.
    Group(&'a str),
    /// A role beside the built-in ones.
    Role(&'a str),
    /// A tenant.
    Tenant(&'a str),
    /// What tokens with a claim may do.
    Rule(&'a str),
}

impl<'a> Entry<'a> {
    /// Its name or id.
    pub fn name(self) -> &'a str {
        match self {
            Self::User(name)
            | Self::Group(name)
            | Self::Role(name)
            | Self::Tenant(name)
            | Self::Rule(name) => name,
        }
    }

    /// What it is, in words.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::User(_) => "user",
            Self::Group(_) => "group",
            Self::Role(_) => "role",
            Self::Tenant(_) => "tenant",
            Self::Rule(_) => "rule",
        }
    }

    /// Where it stands.
    pub(super) fn section(self) -> &'static str {
        match self {
            Self::User(_) => "users",
            Self::Group(_) => "groups",
            Self::Role(_) => "roles",
            Self::Tenant(_) => "tenants",
            Self::Rule(_) => "claims",
        }
    }

    /// The list of other entries that gives it to them.
    pub(super) fn given_by(self) -> Option<List> {
        match self {
            Self::Group(_) => Some(List::Groups),
            Self::Role(_) => Some(List::Roles),
            Self::Tenant(_) => Some(List::Tenants),
            Self::User(_) | Self::Rule(_) => None,
        }
    }
}

/// A list of an entry: what it is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum List {
    /// Groups that it belongs to.
    Groups,
    /// Roles.
    Roles,
    /// Tenants that it may act for.
    Tenants,
}

impl List {
    /// Its name in the file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Groups => "groups",
            Self::Roles => "roles",
            Self::Tenants => "tenants",
        }
    }
}
