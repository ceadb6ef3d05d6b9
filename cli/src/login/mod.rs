//! `tidemill login` and `tidemill logout`, and the credentials and TLS settings of all client subcommands.

mod credentials;
mod device;
mod redirect;
mod stored;
mod tls;
mod token;

pub use credentials::{HEADING, Login, check_encryption};

use clap::Args;
use serde_json::json;
use tidemill_api::users::MeResponse;

use super::connection::Connection;
use super::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Log in with a browser on this machine, even if the provider supports the device authorization flow
    #[arg(long)]
    browser: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct LogoutArguments {
    // Revoking the token needs the CA certificates.
    #[command(flatten)]
    login: Login,
}

/// Runs `tidemill login`. The token is stored next to the profile.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (login, addresses) = (&arguments.connection.login, arguments.connection.given_addresses());
    let client = login.discover(None).map_err(CliError::Other)?;
    let tokens = match &client.endpoints.device_authorization_endpoint {
        Some(endpoint) if !arguments.browser => {
            device::log_in(login, &client, endpoint).map_err(|error| error.to_string())
        }
        _ => redirect::log_in(login, &client),
    };
    let tokens = tokens.map_err(|error| CliError::Other(output::escaped(&error).into_owned()))?;
    let path =
        stored::save(client, tokens, &addresses.iter().collect::<Vec<_>>()).map_err(CliError::Other)?;
    if login.token.is_some() || login.user.is_some() || login.client_secret.is_some() {
        output::note("credentials in the environment or the profile take precedence over this login");
    }
    match arguments
        .connection
        .glance::<MeResponse>("/v2/authentication/me")
        .filter(|me| !me.username.is_empty())
    {
        me if json::is_requested() => {
            let (username, roles) = me.map(|me| (me.username, me.roles)).unzip();
            json::print(json!({"username": username, "roles": roles}))
        }
        Some(me) => {
            let roles = if me.roles.is_empty() { "none".to_owned() } else { me.roles.join(", ") };
            let text = format!("logged in as {}; roles: {roles}", me.username);
            output::line(&output::escaped(&text));
        }
        _ => output::line("logged in, but could not fetch your roles from the broker"),
    }
    output::note(&format!("the login is stored in {}", path.display()));
    Ok(())
}

/// Runs `tidemill logout`.
pub fn logout(arguments: &LogoutArguments) -> Result<(), CliError> {
    let was_logged_in = stored::remove(&arguments.login).map_err(CliError::Other)?;
    let text = if was_logged_in { "logged out" } else { "you are not logged in" };
    output::result(json!({"wasLoggedIn": was_logged_in}), text);
    Ok(())
}
