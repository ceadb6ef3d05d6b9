//! `tidemill user`: manages the users of a cluster, through a broker or in a users file.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::json;
use tidemill_api::users::{NewUser, PasswordChangeRequest, PasswordReset, UserCreation, UserList};
use tidemill_identity::access::{Directory, Entry, List as Membership, UserChange, UserSummary};
use tidemill_identity::{AccessError, AccessFile, PasswordPolicy};

use super::{CliError, json, output};
use crate::connection::{Connection, in_query};

/// Maximum length of the input with a password. A longer one is refused as a password.
const STDIN_BYTES_MAX: u64 = 64 * 1024;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Add a user
    Add(Add),
    /// Reset any user's password
    SetPassword(SetPassword),
    /// Change your own password. Set the current one in TIDEMILL_PASSWORD
    ChangePassword(ChangePassword),
    /// Remove a user
    Remove(Remove),
    /// List users with their roles, groups and tenants
    List(Target),
}

#[derive(Args, Debug)]
pub struct Target {
    /// Use this users file instead of connecting to a broker. `user add` creates it if it does not exist
    #[arg(long, env = "TIDEMILL_USERS_FILE", value_name = "FILE")]
    users_file: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Add {
    /// Name of the user
    name: String,
    /// Role to grant: admin, operator, worker, reader, or a custom role. Can be repeated
    #[arg(long, value_name = "ROLE", required_unless_present = "group")]
    role: Vec<String>,
    /// Group to add the user to. The user gets the group's roles and tenants. Can be repeated
    #[arg(long, value_name = "GROUP", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group: Vec<String>,
    /// Tenant that the user can access, or `*` for all tenants. Can be repeated [default: the tenants of the user's groups, or
    /// the default tenant]
    #[arg(long, value_name = "ID")]
    tenant: Vec<String>,
    /// Read the password from the first line of standard input. A user without a password can
    /// authenticate only with a certificate or a token
    #[arg(long)]
    password_stdin: bool,
    #[command(flatten)]
    password: NewPassword,
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
pub struct SetPassword {
    /// Name of the user
    name: String,
    /// Read the new password from the first line of standard input
    #[arg(long, required = true)]
    password_stdin: bool,
    #[command(flatten)]
    password: NewPassword,
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
pub struct ChangePassword {
    /// Read the new password from the first line of standard input
    #[arg(long, required = true)]
    password_stdin: bool,
    #[command(flatten)]
    password: NewPassword,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Remove {
    /// Name of the user
    name: String,
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
struct NewPassword {
    /// Refuse a password that has fewer characters. Without a minimum, fewer than 8 cause a warning. A broker also applies
    /// its own minimum
    #[arg(long, env = "TIDEMILL_PASSWORD_MIN_LENGTH", value_name = "N")]
    password_min_length: Option<usize>,
}

impl NewPassword {
    /// Reads the first line of stdin, and checks its length.
    fn read(&self) -> Result<String, CliError> {
        let mut text = String::new();
        let read = std::io::stdin().take(STDIN_BYTES_MAX).read_to_string(&mut text);
        read.map_err(CliError::failed("cannot read the password from standard input"))?;
        let password = text.trim_start_matches('\u{feff}').lines().next().unwrap_or_default();
        let policy = PasswordPolicy { length_min: self.password_min_length };
        policy.check(password).map_err(CliError::other)?;
        if let Some(warning) = policy.warning(password) {
            output::note(&format!("warning: {warning}"));
        }
        Ok(password.to_owned())
    }
}

fn edit(
    path: &Path,
    change: impl FnOnce(&mut AccessFile) -> Result<(), AccessError>,
) -> Result<(), CliError> {
    let done = AccessFile::open(path).and_then(|mut users| {
        change(&mut users)?;
        users.save()
    });
    done.map_err(CliError::other)
}

/// A group does not have to be defined, because it may only be a candidate group of user tasks.
fn warn_of_undefined_group(source: &str, group: &str) {
    let warning = format!("warning: the {source} does not define the group '{group}', so it grants no roles");
    output::note(&output::escaped(&warning));
}

fn confirm(name: &str, done: &str) -> Result<(), CliError> {
    output::result(json!({"name": name}), &format!("{done} '{name}'"));
    Ok(())
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Add(arguments) => add(arguments).and_then(|()| confirm(&arguments.name, "added user")),
        Verb::SetPassword(SetPassword { name, password, target, .. }) => {
            let password = password.read()?;
            if let Some(path) = &target.users_file {
                edit(path, |users| {
                    users.change(name, &UserChange { password: Some(password), ..UserChange::default() })
                })?;
            } else {
                check_password_transport(&target.connection)?;
                let path = format!("/users/{}/password", in_query(name));
                target.connection.put_body::<()>(&path, &PasswordReset { password })?;
            }
            confirm(name, "changed the password of user")
        }
        Verb::ChangePassword(ChangePassword { password, connection, .. }) => {
            let (Some(name), Some(current)) = (&connection.login.user, &connection.login.password) else {
                let message =
                    "set your user name with --user, and your current password in TIDEMILL_PASSWORD";
                return Err(CliError::Other(message.to_owned()));
            };
            let body =
                PasswordChangeRequest { current_password: current.0.clone(), new_password: password.read()? };
            connection.put_body::<()>("/v2/authentication/me/password", &body)?;
            confirm(name, "changed the password of user")
        }
        Verb::Remove(Remove { name, target }) => {
            match &target.users_file {
                Some(path) => edit(path, |users| users.remove(name))?,
                None => target.connection.delete(&format!("/v2/users/{}", in_query(name)))?,
            }
            confirm(name, "removed user")
        }
        Verb::List(target) => list(target),
    }
}

fn check_password_transport(connection: &Connection) -> Result<(), CliError> {
    connection.given_addresses().iter().try_for_each(crate::login::check_encryption).map_err(CliError::Other)
}

fn add(Add { name, role, group, tenant, password_stdin, password, target }: &Add) -> Result<(), CliError> {
    let password = password_stdin.then(|| password.read()).transpose()?;
    let tenants = (!tenant.is_empty()).then(|| tenant.clone());
    let Some(path) = &target.users_file else {
        password.iter().try_for_each(|_| check_password_transport(&target.connection))?;
        let user =
            NewUser { name: name.clone(), password, roles: role.clone(), groups: group.clone(), tenants };
        let created: UserCreation = target.connection.post_body("/users", &user)?;
        created.undefined_groups.iter().for_each(|group| warn_of_undefined_group("cluster", group));
        return Ok(());
    };
    edit(path, |users| {
        users.add(name, &UserChange { password, roles: Some(role.clone()), tenants })?;
        for group in group {
            if !users.has(Entry::Group(group))? {
                warn_of_undefined_group("users file", group);
            }
            users.assign(Entry::User(name), Membership::Groups, group)?;
        }
        Ok(())
    })
}

fn list(target: &Target) -> Result<(), CliError> {
    let users: Vec<UserSummary> = match &target.users_file {
        Some(path) => Directory::read(path).map_err(CliError::other)?.summaries(),
        None => {
            target.connection.get_json::<UserList>("/users")?.users.into_iter().map(|it| it.summary).collect()
        }
    };
    if json::is_requested() {
        json::print(json!(users));
        return Ok(());
    }
    output::table_of!(&users, |it| "NAME": it.name, "ROLES": it.roles.join(", "), "GROUPS": it.groups.join(", "),
        "TENANTS": it.tenants.join(", "), "LOGIN": if it.has_password { "password" } else { "certificate, token" });
    Ok(())
}
