//! `tidemill user`: manages the users of a broker with `--auth basic`.

use std::io::Read;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemill_identity::access::{Directory, Entry, List as Membership, UserChange};
use tidemill_identity::{AccessError, AccessFile, TenantScope};

use super::{CliError, json, output};

/// Maximum length of the input with a password. A longer one is refused as a password.
const STDIN_BYTES_MAX: u64 = 64 * 1024;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Add a user. Running brokers pick up the change immediately
    Add(Add),
    /// Change a user's password
    SetPassword(SetPassword),
    /// Remove a user. Running brokers pick up the change immediately
    Remove(Remove),
    /// List users with their roles, groups and tenants
    List(List),
}

#[derive(Args, Debug)]
struct File {
    /// The brokers' users file. `user add` creates it if it does not exist
    #[arg(long, env = "TIDEMILL_USERS_FILE", value_name = "FILE")]
    users_file: PathBuf,
}

#[derive(Args, Debug)]
struct Add {
    /// Name of the user
    name: String,
    /// Role to grant: admin, operator, worker, reader, or a role defined in the users file. Can be repeated
    #[arg(long, value_name = "ROLE", required_unless_present = "group")]
    role: Vec<String>,
    /// Group to add the user to. The user gets the roles and tenants that the users file defines for the group. Can be
    /// repeated
    #[arg(long, value_name = "GROUP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: Vec<String>,
    /// Tenant that the user can access, or `*` for all tenants. Can be repeated [default: the tenants of the user's groups, or
    /// the default tenant]
    #[arg(long, value_name = "ID")]
    tenant: Vec<String>,
    /// Read the password (at least 8 characters) from the first line of standard input. A user without a password can
    /// authenticate only with a certificate or a token
    #[arg(long)]
    password_stdin: bool,
    #[command(flatten)]
    file: File,
}

#[derive(Args, Debug)]
struct SetPassword {
    /// Name of the user
    name: String,
    /// Read the new password (at least 8 characters) from the first line of standard input
    #[arg(long, required = true)]
    password_stdin: bool,
    #[command(flatten)]
    file: File,
}

#[derive(Args, Debug)]
struct Remove {
    /// Name of the user
    name: String,
    #[command(flatten)]
    file: File,
}

#[derive(Args, Debug)]
struct List {
    #[command(flatten)]
    file: File,
}

/// Reads the first line of stdin.
fn password() -> Result<String, CliError> {
    let mut text = String::new();
    let read = std::io::stdin().take(STDIN_BYTES_MAX).read_to_string(&mut text);
    read.map_err(|error| CliError::Other(format!("cannot read the password from standard input: {error}")))?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

fn edit(
    file: &File,
    change: impl FnOnce(&mut AccessFile) -> Result<(), AccessError>,
) -> Result<(), CliError> {
    let done = AccessFile::open(&file.users_file).and_then(|mut users| {
        change(&mut users)?;
        users.save()
    });
    done.map_err(|error| CliError::Other(error.to_string()))
}

/// Adds a user to a group. The group does not have to be defined, because it may only be a candidate group of user tasks.
fn join(users: &mut AccessFile, name: &str, group: &str) -> Result<(), AccessError> {
    if !users.has(Entry::Group(group))? {
        let warning =
            format!("warning: the users file does not define the group '{group}', so it grants no roles");
        output::note(&output::escaped(&warning));
    }
    users.give(Entry::User(name), Membership::Groups, group).map(drop)
}

fn confirm(name: &str, done: &str) -> Result<(), CliError> {
    output::result(json!({"name": name}), &format!("{done} '{name}'"));
    Ok(())
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    match &arguments.verb {
        Verb::Add(Add { name, role, group, tenant, password_stdin, file }) => {
            let change = UserChange {
                password: password_stdin.then(password).transpose()?,
                roles: Some(role.clone()),
                tenants: (!tenant.is_empty()).then(|| tenant.clone()),
            };
            edit(file, |users| {
                users.add(name, &change)?;
                group.iter().try_for_each(|group| join(users, name, group))
            })?;
            confirm(name, "added user")
        }
        Verb::SetPassword(SetPassword { name, file, .. }) => {
            let change = UserChange { password: Some(password()?), ..UserChange::default() };
            edit(file, |users| users.change(name, &change))?;
            confirm(name, "changed the password of user")
        }
        Verb::Remove(Remove { name, file }) => {
            edit(file, |users| users.remove(name))?;
            confirm(name, "removed user")
        }
        Verb::List(arguments) => list(arguments),
    }
}

fn list(arguments: &List) -> Result<(), CliError> {
    let directory = Directory::read(&arguments.file.users_file);
    let directory = directory.map_err(|error| CliError::Other(error.to_string()))?;
    let tenants = |scope: &TenantScope| match scope {
        TenantScope::All => vec!["*".to_owned()],
        TenantScope::Only(ids) => ids.iter().cloned().collect(),
    };
    if json::is_requested() {
        let users = directory.users().map(|(user, has_password)| {
            json!({
                "name": user.name, "roles": user.roles, "groups": user.groups,
                "tenants": tenants(&user.tenants), "hasPassword": has_password,
            })
        });
        let users: Value = users.collect();
        json::print_either(users.clone(), json!({ "users": users }));
        return Ok(());
    }
    let row = |(user, has_password): (&tidemill_identity::Caller, bool)| {
        let login = if has_password { "password" } else { "certificate, token" };
        let (roles, groups) = (user.roles.join(", "), user.groups.join(", "));
        vec![user.name.clone(), roles, groups, tenants(&user.tenants).join(", "), login.to_owned()]
    };
    output::table(
        &["NAME", "ROLES", "GROUPS", "TENANTS", "LOGIN"],
        &directory.users().map(row).collect::<Vec<_>>(),
    );
    Ok(())
}
