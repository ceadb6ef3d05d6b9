//! The entities of the users file in the format of Camunda's API.

use std::sync::LazyLock;

use serde_json::{Value, json};
use tidemill_identity::access::{Directory, Entry, List};
use tidemill_identity::audit::EntityType;
use tidemill_search::Entity;
use tidemill_search::schema::text;

/// An entity whose searchable fields are all text.
macro_rules! texts {
    ($($name:literal),+) => {
        &const { Entity::with_fields(&const { [$(text($name, $name)),+] }) }
    };
}

/// A string property of an entity.
pub(super) struct Text {
    /// Its name in requests and responses.
    pub(super) name: &'static str,
    /// Its name in the users file.
    pub(super) in_file: &'static str,
    pub(super) is_required: bool,
}

const fn required(name: &'static str, in_file: &'static str) -> Text {
    Text { name, in_file, is_required: true }
}

const fn optional(name: &'static str) -> Text {
    Text { name, in_file: name, is_required: false }
}

/// An entity type.
pub(super) struct Kind {
    /// As in paths.
    pub(super) name: &'static str,
    /// The field with its id.
    pub(super) id: &'static str,
    pub(super) texts: &'static [Text],
    pub(super) entity: &'static Entity,
    pub(super) audited_as: EntityType,
    items: fn(&Directory) -> Vec<Value>,
}

static USERS: Kind = Kind {
    name: "users",
    id: "username",
    entity: texts!("username", "name", "email"),
    audited_as: EntityType::User,
    texts: &[optional("name"), optional("email")],
    items: |directory| {
        let users = directory.file().users.iter();
        users.map(|(id, user)| json!({"username": id, "name": user.name, "email": user.email})).collect()
    },
};

static GROUPS: Kind = Kind {
    name: "groups",
    id: "groupId",
    entity: texts!("groupId", "name", "description"),
    audited_as: EntityType::Group,
    texts: &[required("name", "name"), optional("description")],
    items: |directory| {
        let groups = directory.file().groups.iter();
        groups.map(|(id, group)| named("groupId", id, [&group.name, &group.description])).collect()
    },
};

pub(super) static ALL_ROLES: Kind = Kind {
    name: "roles",
    id: "roleId",
    entity: texts!("roleId", "name", "description"),
    audited_as: EntityType::Role,
    texts: &[required("name", "name"), optional("description")],
    items: |directory| {
        let built_in = directory.built_in_roles().map(|role| {
            let meaning = Some(role.meaning.to_owned());
            named("roleId", role.name, [&None, &meaning])
        });
        let own = directory.file().roles.iter();
        built_in.chain(own.map(|(id, role)| named("roleId", id, [&role.name, &role.description]))).collect()
    },
};

static TENANTS: Kind = Kind {
    name: "tenants",
    id: "tenantId",
    entity: &Entity::with_fields(&[
        text("tenantId", "tenantId"),
        text("name", "name"),
        text("description", "description"),
        text("key", "tenantId").unfilterable().unreturned(),
    ]),
    audited_as: EntityType::Tenant,
    texts: &[required("name", "name"), optional("description")],
    items: |directory| {
        let tenants = directory.tenants().into_iter().map(|id| {
            let known = directory.file().tenants.get(id);
            let texts = known.map_or([&None, &None], |tenant| [&tenant.name, &tenant.description]);
            named("tenantId", id, texts)
        });
        tenants.collect()
    },
};

static RULES: Kind = Kind {
    name: "mapping-rules",
    id: "mappingRuleId",
    entity: texts!("mappingRuleId", "claimName", "claimValue", "name"),
    audited_as: EntityType::MappingRule,
    texts: &[required("claimName", "claim"), required("claimValue", "value"), required("name", "name")],
    items: |directory| {
        let rules = directory.file().claims.iter().map(|rule| {
            let (id, name) = (rule.id(), rule.name.as_deref());
            json!({"mappingRuleId": id, "claimName": rule.claim, "claimValue": rule.value,
                   "name": name.unwrap_or(&id)})
        });
        rules.collect()
    },
};

/// The types that have their own entries.
pub(super) static KINDS: [&Kind; 5] = [&USERS, &GROUPS, &ALL_ROLES, &TENANTS, &RULES];

/// The noun for one item of a path segment: `mapping rule` for `mapping-rules`.
pub(super) fn singular(segment: &str) -> String {
    segment.trim_end_matches('s').replace('-', " ")
}

pub(super) fn named(field: &str, id: &str, [name, description]: [&Option<String>; 2]) -> Value {
    json!({ field: id, "name": name.as_deref().unwrap_or(id), "description": description })
}

impl Kind {
    /// The users file entry with this id.
    pub(super) fn entry<'a>(&self, id: &'a str) -> Entry<'a> {
        match self.name {
            "users" => Entry::User(id),
            "groups" => Entry::Group(id),
            "roles" => Entry::Role(id),
            "tenants" => Entry::Tenant(id),
            _ => Entry::Rule(id),
        }
    }

    /// All entities of this type.
    pub(super) fn items(&self, directory: &Directory) -> Vec<Value> {
        (self.items)(directory)
    }
}

/// A type of member of groups, roles or tenants.
pub(super) struct Members {
    /// The owner's type.
    pub(super) owners: &'static Kind,
    /// The member's list that names the owner.
    pub(super) list: List,
    /// As in paths.
    pub(super) name: &'static str,
    /// The field with their id.
    pub(super) id: &'static str,
    /// The member's type.
    pub(super) kind: &'static Kind,
}

/// Applications are stored as users: the users file does not distinguish them.
static MEMBERS: [(&str, &str, &Kind); 4] = [
    ("users", "username", &USERS),
    ("clients", "clientId", &USERS),
    ("groups", "groupId", &GROUPS),
    ("mapping-rules", "mappingRuleId", &RULES),
];

/// All kinds of members. No group belongs to a group.
pub(super) static ALL_MEMBERS: LazyLock<Vec<Members>> = LazyLock::new(|| {
    let owners = [(&GROUPS, List::Groups), (&ALL_ROLES, List::Roles), (&TENANTS, List::Tenants)];
    let all = owners.into_iter().flat_map(|owner| MEMBERS.iter().map(move |member| (owner, member)));
    let all = all.filter(|((_, list), (name, ..))| *list != List::Groups || *name != "groups");
    all.map(|((owners, list), (name, id, kind))| Members { owners, list, name, id, kind }).collect()
});

impl Members {
    pub(super) fn entity(&self) -> &'static Entity {
        if self.name == "clients" { texts!("clientId") } else { self.kind.entity }
    }

    pub(super) fn audited_as(&self) -> EntityType {
        if self.name == "clients" { EntityType::Client } else { self.kind.audited_as }
    }

    /// The members of one owner.
    pub(super) fn items(&self, directory: &Directory, owner: &str) -> Vec<Value> {
        let file = directory.file();
        let is_in = |ids: Option<&Vec<String>>| {
            ids.is_some_and(|ids| {
                ids.iter().any(|id| id == owner || (self.list == List::Tenants && id == "*"))
            })
        };
        match self.kind.name {
            "users" => {
                let users = file.users.iter().filter(|(name, user)| match self.list {
                    List::Groups => is_in(Some(&user.groups)),
                    List::Roles => is_in(Some(&user.roles)),
                    // Without a list of its own, a user has the tenants of its groups, or the default one.
                    List::Tenants if user.tenants.is_none() => {
                        directory.named(name).is_some_and(|user| user.tenants.contains(owner))
                    }
                    List::Tenants => is_in(user.tenants.as_ref()),
                });
                users.map(|(name, _)| json!({ self.id: name })).collect()
            }
            "groups" => {
                let groups = file.groups.iter().filter(|(_, group)| match self.list {
                    List::Groups => false,
                    List::Roles => is_in(Some(&group.roles)),
                    List::Tenants => is_in(group.tenants.as_ref()),
                });
                groups.map(|(name, _)| json!({ self.id: name })).collect()
            }
            _ => {
                let rules =
                    file.claims.iter().zip(self.kind.items(directory)).filter(|(rule, _)| match self.list {
                        List::Groups => is_in(Some(&rule.groups)),
                        List::Roles => is_in(Some(&rule.roles)),
                        List::Tenants => is_in(rule.tenants.as_ref()),
                    });
                rules.map(|(_, item)| item).collect()
            }
        }
    }
}

/// The roles of a group, as they are listed.
pub(super) fn roles_of_group(directory: &Directory, group: &str) -> Vec<Value> {
    let roles = directory.file().groups.get(group).map(|group| &group.roles[..]).unwrap_or_default();
    let is_given = |item: &Value| roles.iter().any(|role| item["roleId"] == role.as_str());
    ALL_ROLES.items(directory).into_iter().filter(is_given).collect()
}
