//! `tidemill log`: shows or changes the log levels of a running broker.

use clap::Args;
use tidemill_api::operations::{LoggerChange, LoggerList};

use super::connection::Connection;
use super::{CliError, json, output};

/// The logger whose level counts where a module has none of its own.
const ROOT: &str = "ROOT";

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// New default level (off, error, warn, info, debug or trace), or `MODULE=LEVEL` for one module. `MODULE=` resets a
    /// module to the default level. Without arguments, the current levels are shown
    #[arg(value_name = "LEVEL")]
    levels: Vec<String>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    for said in arguments.levels.iter().flat_map(|said| said.split(',')) {
        let (module, level) = said.split_once('=').unwrap_or((ROOT, said));
        let level = Some(level.trim()).filter(|level| !level.is_empty());
        let module = module.trim();
        if module.is_empty() || !module.chars().all(|it| it.is_ascii_alphanumeric() || "_:".contains(it)) {
            return Err(CliError::Other(format!(
                "invalid module name '{module}'; expected a value such as tidemill_raft=debug"
            )));
        }
        let change = LoggerChange { configured_level: level.map(str::to_owned) };
        connection.post_command(&format!("/actuator/loggers/{module}"), &change)?;
    }
    if let Some(LoggerList { loggers, .. }) = json::print_or_take(connection.get_json("/actuator/loggers")?) {
        output::table_of!(&loggers, |(name, logger)| "MODULE": name, "LEVEL": logger.effective_level);
    }
    Ok(())
}
