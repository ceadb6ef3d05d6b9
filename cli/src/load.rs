//! `tidemill load`: the load generator.

use clap::Args;
use tidemill_core::address::BrokerAddress;
use tidemill_core::exit::ExitCode;
use tidemill_grpc::InTopic;
use tidemill_load::{Connector, LoadError, LoadOptions, run as run_load};
use tidemill_outbound::ClientTls;
use tonic::transport::Endpoint;

use super::connection::{Connection, block_on};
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
    fn endpoint(&self, broker: &BrokerAddress) -> Result<Endpoint, LoadError> {
        Login::endpoint(self, broker).map_err(LoadError::Option)
    }

    fn in_topic(&self, topic: Option<&str>, broker: &BrokerAddress) -> Result<InTopic, LoadError> {
        Login::in_topic(self, topic, broker).map_err(LoadError::Option)
    }

    fn tls(&self) -> Result<ClientTls, LoadError> {
        Login::tls(self).map_err(LoadError::Option)
    }
}

/// Runs the subcommand. It fails unless instances were acknowledged and all of them completed exactly once.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let run = |options: &LoadOptions| {
        run_load(options, &arguments.login, &mut |line| output::note(line), interrupted())
    };
    let report = run(&arguments.options)
        .or_else(|error| with_grpc_addresses(arguments).map_or(Err(error), |it| run(&it)));
    let report = report.map_err(CliError::other)?;
    output::text_or_json(report.to_text().trim_end(), report.to_json());
    match report.shortfall().or(report.unwritten).or(report.history_fault) {
        None => Ok(()),
        Some(problem) => Err(CliError::Other(problem)),
    }
}

/// The options with each HTTP address replaced by the broker's gRPC address, or `None` if there is nothing to replace. This
/// is only tried after a run has failed, so that a measurement includes no extra requests.
fn with_grpc_addresses(Arguments { options, login }: &Arguments) -> Option<LoadOptions> {
    // Standard input cannot be read a second time.
    let reads_stdin = options.variables.as_deref().is_some_and(|path| path.as_os_str() == "-");
    if options.rest.is_some() || reads_stdin {
        return None;
    }
    let resolve = |address: &BrokerAddress| {
        block_on(
            Connection::from_address(address.clone(), options.topic.clone(), login.clone()).grpc_address(),
        )
        .ok()
    };
    let address: Vec<BrokerAddress> = options.address.iter().map(resolve).collect::<Option<_>>()?;
    (address != options.address).then(|| LoadOptions { address, ..options.clone() })
}

/// Returns at the first Ctrl-C. The second one ends the program at once.
async fn interrupted() {
    if tokio::signal::ctrl_c().await.is_err() {
        // Without a handler, Ctrl-C ends the program as usual.
        std::future::pending::<()>().await;
    }
    output::note("interrupted; finishing the report (press Ctrl-C again to exit immediately)");
    tokio::spawn(async {
        if tokio::signal::ctrl_c().await.is_ok() {
            std::process::exit(i32::from(ExitCode::Forced.code()));
        }
    });
}
