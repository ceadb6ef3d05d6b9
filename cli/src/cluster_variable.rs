//! `tidemill cluster-variable`: manages the variables that expressions read from `camunda.vars`.

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};
use tidemill_api::workflow::ClusterVariable;
use tonic::Code;

use super::connection::{Connection, in_query};
use super::{CliError, json, output};

const ROUTE: &str = "/v2/cluster-variables";
const PAGE_ITEMS: usize = 1_000;
/// The length at which values in the table are cut, in characters.
const SHOWN_CHARS_MAX: usize = 80;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create or update a cluster variable
    Set(Set),
    /// Print the value of a cluster variable
    Get(Variable),
    /// List the global variables and those of your tenants
    List(Connection),
    /// Delete a cluster variable
    Delete(Variable),
}

#[derive(Args, Debug)]
pub struct Variable {
    /// Name of the variable
    name: String,
    /// Tenant that owns the variable, for example `<default>`. Without this option, the variable is global
    #[arg(long, value_name = "TENANT")]
    tenant: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Set {
    #[command(flatten)]
    variable: Variable,
    /// The value as JSON. A string needs double quotes, as in '"text"'
    #[arg(value_name = "JSON", allow_negative_numbers = true)]
    value: String,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Set(set) => set.run(),
        Verb::List(connection) => list(connection),
        Verb::Get(variable) => {
            let found: ClusterVariable = variable.send(Method::GET, String::new())?;
            output::result(json!(found), &found.value);
            Ok(())
        }
        Verb::Delete(variable) => {
            variable.send::<()>(Method::DELETE, String::new())?;
            output::result(
                json!({"name": variable.name}),
                &format!("deleted cluster variable {}", variable.name),
            );
            Ok(())
        }
    }
}

impl Variable {
    fn scope_path(&self) -> String {
        let of_tenant = |tenant: &String| format!("{ROUTE}/tenants/{}", in_query(tenant));
        self.tenant.as_ref().map_or_else(|| format!("{ROUTE}/global"), of_tenant)
    }

    fn send<T: serde::de::DeserializeOwned>(&self, method: Method, body: String) -> Result<T, CliError> {
        self.connection.request_json(method, &format!("{}/{}", self.scope_path(), in_query(&self.name)), body)
    }
}

impl Set {
    /// The value is sent as it was typed, so that its numbers stay exact. An update keeps the metadata.
    fn run(&self) -> Result<(), CliError> {
        let Self { variable, value } = self;
        if let Err(error) = serde_json::from_str::<Value>(value) {
            let message = format!(
                "the value is not valid JSON: {error}; a string needs double quotes, as in '\"text\"'"
            );
            return Err(CliError::invalid(message));
        }
        let (stored, done) = match variable.send::<ClusterVariable>(Method::GET, String::new()) {
            Ok(found) => {
                let body = format!(r#"{{"value":{value},"metadata":{}}}"#, found.metadata);
                (variable.send(Method::PUT, body)?, "updated")
            }
            Err(error) if error.code() == Code::NotFound => {
                let body = format!(r#"{{"name":{},"value":{value}}}"#, json!(variable.name));
                (variable.connection.post_text(&variable.scope_path(), body)?, "created")
            }
            Err(error) => return Err(error),
        };
        output::result(stored, &format!("{done} cluster variable {}", variable.name));
        Ok(())
    }
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let request = json!({"sort": [{"field": "name"}], "page": {"limit": PAGE_ITEMS}});
    let variables: Vec<ClusterVariable> =
        crate::search::all(connection, &format!("{ROUTE}/search?truncateValues=false"), &request)?;
    if json::is_requested() {
        json::print(json!(variables));
        return Ok(());
    }
    let shown = |value: &str| {
        value
            .char_indices()
            .nth(SHOWN_CHARS_MAX)
            .map_or(value.to_owned(), |(end, _)| format!("{}...", &value[..end]))
    };
    output::table_of!(&variables, |it| "NAME": it.name, "SCOPE": it.scope, "TENANT": it.tenant_id, "VALUE": shown(&it.value));
    Ok(())
}
