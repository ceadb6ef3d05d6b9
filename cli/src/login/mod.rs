//! `tidemill login` and `tidemill logout`, and the credentials and TLS settings of all client subcommands.

mod credentials;
mod device;
mod redirect;
mod stored;
mod tls;
mod token;

pub use credentials::Login;

use clap::Args;
use serde_json::Value;

use super::connection::Connection;
use super::{CliError, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Log in with a browser on this machine, even if the provider can show the login on another device
    #[arg(long)]
    browser: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct LogoutArguments {
    /// For the certificates of the provider.
    #[command(flatten)]
    login: Login,
}

/// Runs `tidemill login`. The token is stored next to the profile.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Connection { address, http_address, login, .. } = &arguments.connection;
    let client = login.discover(None).map_err(CliError::Other)?;
    let tokens = match &client.endpoints.device_authorization_endpoint {
        Some(endpoint) if !arguments.browser => {
            device::log_in(login, &client, endpoint).map_err(|error| error.to_string())
        }
        _ => redirect::log_in(login, &client),
    };
    let tokens = tokens.map_err(|error| CliError::Other(output::escaped(&error).into_owned()))?;
    let path = stored::save(client, tokens, &[address, http_address]).map_err(CliError::Other)?;
    if login.token.is_some() || login.user.is_some() || login.client_secret.is_some() {
        output::note("credentials in the environment or the profile take precedence over this login");
    }
    match arguments.connection.glance("/v2/authentication/me") {
        Some(me) if me["username"].is_string() => {
            let roles = me["roles"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let roles: Vec<&str> = roles.collect();
            let roles = if roles.is_empty() { "none".to_owned() } else { roles.join(", ") };
            let text = format!("logged in as {}; roles: {roles}", output::cell(&me["username"]));
            output::line(&output::escaped(&text));
        }
        _ => output::line(&format!("logged in; could not fetch your roles from {http_address}")),
    }
    output::note(&format!("the login is stored in {}", path.display()));
    Ok(())
}

/// Runs `tidemill logout`.
pub fn logout(arguments: &LogoutArguments) -> Result<(), CliError> {
    match stored::remove(&arguments.login).map_err(CliError::Other)? {
        true => output::line("logged out"),
        false => output::line("there was no login"),
    }
    Ok(())
}
