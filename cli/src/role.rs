//! `tidemill role`: shows the permissions of roles.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;
use tidemill_identity::access::Directory;
use tidemill_identity::{EffectivePermissions, Permission};

use super::{CliError, json, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List roles with their permissions
    List(List),
}

#[derive(Args, Debug)]
pub struct List {
    /// Also list the custom roles in this users file
    #[arg(long, env = "TIDEMILL_USERS_FILE", value_name = "FILE")]
    users_file: Option<PathBuf>,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    let Verb::List(arguments) = verb;
    let directory = arguments.users_file.as_deref().map(Directory::read).transpose();
    let directory = directory.map_err(CliError::other)?.unwrap_or_default();
    let built_in = directory.built_in_roles().map(|role| (role.name, role.effective_permissions()));
    let own = directory.custom_roles().map(|(name, allowance)| (name, allowance.clone()));
    let roles: Vec<(&str, EffectivePermissions)> = built_in.chain(own).collect();
    if json::is_requested() {
        let roles =
            roles.iter().map(|(name, allowance)| json!({"name": name, "permissions": names(allowance)}));
        let all = Permission::ALL.iter().map(|it| json!({"name": it.name(), "meaning": it.meaning()}));
        json::print(json!({"items": roles.collect::<Vec<_>>(), "permissions": all.collect::<Vec<_>>()}));
        return Ok(());
    }
    let roles: Vec<_> =
        roles.into_iter().map(|(name, allowance)| (name, allowance.with_included())).collect();
    let columns: Vec<&str> = ["PERMISSION"].into_iter().chain(roles.iter().map(|(name, ..)| *name)).collect();
    let columns: Vec<&str> = columns.into_iter().chain(["DESCRIPTION"]).collect();
    let row = |permission: &Permission| {
        let has = |(_, allowance): &(&str, EffectivePermissions)| match allowance.ids(*permission) {
            Some(ids) => ids.join(", "),
            None if allowance.contains(*permission) => "yes".to_owned(),
            None => "-".to_owned(),
        };
        let cells = roles.iter().map(has);
        [permission.name().to_owned()]
            .into_iter()
            .chain(cells)
            .chain([permission.meaning().to_owned()])
            .collect()
    };
    output::table(&columns, &Permission::ALL.iter().map(row).collect::<Vec<_>>());
    Ok(())
}

/// The permissions of a role as files have them.
fn names(allowance: &EffectivePermissions) -> Vec<String> {
    let of = |permission: Permission| match allowance.ids(permission) {
        None => vec![permission.name().to_owned()],
        Some(ids) => ids.iter().map(|id| format!("{permission}@{id}")).collect(),
    };
    allowance.permissions().iter().flat_map(of).collect()
}
