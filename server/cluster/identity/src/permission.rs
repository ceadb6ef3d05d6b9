//! Permissions, each of which names a resource and an action.

use std::fmt;
use std::str::FromStr;

use tidemill_core::InvalidValue;

macro_rules! permissions {
    ($($variant:ident = $name:literal, $meaning:literal;)+) => {
        /// An action that a caller may perform on a resource.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Permission { $(#[doc = $meaning] $variant),+ }

        impl Permission {
            /// All permissions.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name in the users file, in the form `resource:action`.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),+ }
            }

            /// A human-readable description.
            pub fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning),+ }
            }
        }
    };
}

permissions! {
    ProcessRead = "process:read", "View definitions, instances, variables, incidents, tasks and records";
    ProcessDeploy = "process:deploy", "Deploy and delete processes, decisions and forms";
    ProcessStart = "process:start", "Create instances, publish messages, broadcast signals";
    ProcessWork = "process:work", "Activate, complete and fail jobs; work on user tasks";
    ProcessChange = "process:change", "Cancel, modify and migrate instances, set variables, resolve incidents";
    DecisionRead = "decision:read", "View decisions and their evaluation results";
    DecisionEvaluate = "decision:evaluate", "Evaluate decisions";
    DocumentRead = "document:read", "Download documents and create links to them";
    DocumentCreate = "document:create", "Upload documents";
    DocumentDelete = "document:delete", "Delete documents";
    TopicRead = "topic:read", "List topics";
    TopicCreate = "topic:create", "Create topics";
    TenantAll = "tenant:all", "Access all tenants without being assigned to them";
    SystemRead = "system:read", "View metrics, brokers and partitions";
    SystemChange = "system:change", "Add and remove brokers, transfer leadership, manage users and set the clock";
    TaskRead = "task:read", "View user tasks with their forms, variables and documents";
    TaskClaim = "task:claim", "Assign an unassigned user task to oneself, and release it";
    TaskComplete = "task:complete", "Complete user tasks";
    TaskUpdate = "task:update", "Assign user tasks to anyone and change them; includes claiming and completing";
    FormStart = "form:start", "List the processes that have a start form, and start them with that form";
    JobWork = "job:work", "Activate, complete and fail jobs";
}

impl Permission {
    /// The permission that includes this one. Release 0.3 knows only the permissions without a parent.
    pub const fn parent(self) -> Option<Self> {
        match self {
            Self::TaskRead => Some(Self::ProcessRead),
            Self::TaskClaim | Self::TaskComplete => Some(Self::TaskUpdate),
            Self::TaskUpdate | Self::JobWork => Some(Self::ProcessWork),
            Self::FormStart => Some(Self::ProcessStart),
            _ => None,
        }
    }

    /// The widest permission that includes this one, or else itself.
    pub fn root(self) -> Self {
        self.parent().map_or(self, Self::root)
    }

    /// Whether it is about user tasks only, and can be limited to those that name the caller.
    pub fn is_for_tasks(self) -> bool {
        matches!(self, Self::TaskRead | Self::TaskClaim | Self::TaskComplete | Self::TaskUpdate)
    }

    /// Whether it only allows reading.
    pub fn is_read(self) -> bool {
        matches!(
            self.root(),
            Self::ProcessRead | Self::DecisionRead | Self::DocumentRead | Self::TopicRead | Self::SystemRead
        )
    }

    /// Whether a role can limit it to certain processes or decisions.
    pub fn is_by_id(self) -> bool {
        match self {
            Self::ProcessRead | Self::ProcessStart | Self::ProcessWork | Self::ProcessChange => true,
            Self::DecisionRead | Self::DecisionEvaluate | Self::FormStart | Self::JobWork => true,
            Self::TaskRead | Self::TaskClaim | Self::TaskComplete | Self::TaskUpdate => true,
            Self::ProcessDeploy | Self::TopicRead | Self::TopicCreate => false,
            Self::DocumentRead | Self::DocumentCreate | Self::DocumentDelete => false,
            Self::TenantAll | Self::SystemRead | Self::SystemChange => false,
        }
    }

    /// Whether it covers the routine, high-volume requests of workers and applications.
    pub fn is_routine(self) -> bool {
        matches!(
            self.root(),
            Self::ProcessStart | Self::ProcessWork | Self::DecisionEvaluate | Self::DocumentCreate
        )
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl FromStr for Permission {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let found = Self::ALL.iter().copied().find(|permission| permission.name() == text);
        found.ok_or_else(|| {
            let known: Vec<_> = Self::ALL.iter().map(|permission| permission.name()).collect();
            InvalidValue(format!("unknown permission '{text}'; expected one of {}", known.join(", ")))
        })
    }
}

/// The authorization that an operation requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// No credentials, as for probes.
    Public,
    /// Any valid credentials.
    Authenticated,
    /// The permission, for all processes and decisions.
    Full(Permission),
    /// The permission, for at least some processes or decisions. The handler checks their ids.
    ById(Permission),
}

impl Requirement {
    /// The required permission, if there is one.
    pub fn permission(self) -> Option<Permission> {
        match self {
            Self::Full(permission) | Self::ById(permission) => Some(permission),
            Self::Public | Self::Authenticated => None,
        }
    }
}

/// A set of permissions.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Permissions(u32);

const _: () = assert!(Permission::ALL.len() <= u32::BITS as usize, "too many permissions for the bit set");

impl Permissions {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The set of all permissions.
    pub const fn all() -> Self {
        Self((1 << Permission::ALL.len()) - 1)
    }

    /// The permissions that no other one includes. Together they allow everything.
    pub(crate) const fn roots() -> Self {
        let (mut bits, mut index) = (0, 0);
        while index < Permission::ALL.len() {
            bits |= (Permission::ALL[index].parent().is_none() as u32) << index;
            index += 1;
        }
        Self(bits)
    }

    /// The set of the given permissions.
    pub const fn of(permissions: &[Permission]) -> Self {
        let (mut bits, mut index) = (0, 0);
        while index < permissions.len() {
            bits |= 1 << permissions[index] as u8;
            index += 1;
        }
        Self(bits)
    }

    /// The union of two sets.
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether the set contains the permission.
    pub const fn contains(self, permission: Permission) -> bool {
        self.0 & (1 << permission as u8) != 0
    }

    /// Iterates over the permissions in declaration order.
    pub fn iter(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(move |permission| self.contains(*permission))
    }
}

impl fmt::Debug for Permissions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_set().entries(self.iter().map(Permission::name)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        for permission in Permission::ALL {
            assert_eq!(permission.name().parse(), Ok(*permission));
        }
        assert!("process:fly".parse::<Permission>().unwrap_err().0.contains("process:start"));
    }

    #[test]
    fn a_set_contains_exactly_its_members() {
        let some = Permissions::of(&[Permission::ProcessRead, Permission::SystemChange]);
        let seen: Vec<_> = some.iter().collect();
        assert_eq!(seen, [Permission::ProcessRead, Permission::SystemChange]);
        assert!(!some.contains(Permission::ProcessWork));
        assert_eq!(Permissions::all().iter().count(), Permission::ALL.len());
        assert_eq!(some.union(Permissions::NONE), some);
    }
}
