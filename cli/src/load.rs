//! `tidemill load`: the load generator.

use clap::Args;
use tidemill_core::address::BrokerAddress;
use tidemill_core::exit::ExitCode;
use tidemill_grpc::InTopic;
use tidemill_tools::load::{Connector, LoadOptions, run as run_load};
use tonic::transport::Endpoint;

use super::login::Login;
use super::{CliError, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    options: LoadOptions,
    #[command(flatten)]
    login: Login,
}

impl Connector for Login {
    fn endpoint(&self, broker: &BrokerAddress) -> Result<Endpoint, String> {
        Login::endpoint(self, broker)
    }

    fn in_topic(&self, topic: Option<&str>, broker: &BrokerAddress) -> Result<InTopic, String> {
        Login::in_topic(self, topic, broker)
    }

    fn authorization(&self, broker: &BrokerAddress) -> Result<Option<String>, String> {
        Login::authorization(self, broker)
    }
}

/// Runs the subcommand. It fails unless instances were acknowledged and all of them completed exactly once.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let report =
        run_load(&arguments.options, &arguments.login, &mut |line| output::note(line), interrupted());
    let report = report.map_err(|error| CliError::Other(error.to_string()))?;
    if arguments.options.json {
        output::line(&report.to_json().to_string());
    } else {
        output::line(report.to_text().trim_end());
    }
    match report.shortfall().or(report.unwritten).or(report.history_fault) {
        None => Ok(()),
        Some(problem) => Err(CliError::Other(problem)),
    }
}

/// Returns at the first Ctrl-C. The second one ends the program at once.
async fn interrupted() {
    if tokio::signal::ctrl_c().await.is_err() {
        // Without a handler, Ctrl-C ends the program as usual.
        std::future::pending::<()>().await;
    }
    output::note("interrupted: the report of what was done follows; Ctrl-C again ends at once");
    tokio::spawn(async {
        if tokio::signal::ctrl_c().await.is_ok() {
            std::process::exit(i32::from(ExitCode::Forced.code()));
        }
    });
}
