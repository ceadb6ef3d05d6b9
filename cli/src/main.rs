//! The `tidemill` binary: broker, client and tools in one, with one file per subcommand. Data goes to stdout, as tables
//! or as JSON with `--json`. Everything else goes to stderr.

mod backup;
mod batch;
mod bench;
mod bulk;
mod cancel;
mod cluster;
mod completions;
mod connection;
mod create;
mod deploy;
mod dev;
mod dmn;
mod doctor;
mod ended_instance;
mod environment;
mod feel;
mod incidents;
mod init;
mod instance;
mod journal;
mod load;
mod log;
mod login;
mod output;
mod processes;
mod profile;
mod publish;
mod records;
mod resolve;
mod retry;
mod role;
mod search;
mod sim;
mod sinks;
mod start;
mod status;
mod topic;
mod user;
mod variables;
mod version;
mod worker;

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use output::CliError;
use version::{VERSION, long_version};

/// A workflow broker for BPMN processes: durable, fast, one binary, one data directory.
///
/// Start a broker with `tidemill start`; clients of Zeebe / Camunda 8 connect to it on port 26500.
#[derive(Parser, Debug)]
#[command(name = "tidemill", version = VERSION, long_version = long_version(), propagate_version = true, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Run a broker for local development, with purge and the controllable clock enabled
    Dev(Box<dev::Arguments>),
    /// Run a broker until SIGTERM or Ctrl-C
    #[command(after_help = start::exit_codes())]
    Start(Box<start::Arguments>),
    /// Write a configuration file that explains every setting of a broker
    Init(Box<init::Arguments>),
    /// Show the brokers, the partitions and their health
    Status(status::Arguments),
    /// Plan, show and change a cluster
    Cluster(cluster::Arguments),
    /// Create and list topics
    Topic(topic::Arguments),
    /// Log in at an OpenID Connect provider, for all subcommands that follow
    Login(login::Arguments),
    /// Forget the login of `tidemill login`
    Logout(login::LogoutArguments),
    /// Add, change and remove users
    User(user::Arguments),
    /// Show the permissions of roles
    Role(role::Arguments),
    /// Deploy BPMN, DMN and form files
    Deploy(deploy::Arguments),
    /// Create a process instance
    // Its own --version is the version of the process.
    #[command(disable_version_flag = true)]
    Create(create::Arguments),
    /// Work on jobs of a type: complete them, fail them, or show them
    Worker(worker::Arguments),
    /// Publish a message
    Publish(publish::Arguments),
    /// Cancel a process instance, or all that a filter finds
    Cancel(cancel::Arguments),
    /// Resolve an incident
    Resolve(resolve::Arguments),
    /// Resolve all incidents that a filter finds; their jobs get retries first
    Retry(retry::Arguments),
    /// List, show, suspend, resume and cancel batch operations
    Batch(batch::Arguments),
    /// Show a process instance: elements, variables, incidents; an ended one with its steps in time, from the history
    Instance(instance::Arguments),
    /// List open incidents
    Incidents(incidents::Arguments),
    /// Search active and ended process instances, jobs, incidents and user tasks
    Search(search::Arguments),
    /// List deployed processes and the number of their active instances
    Processes(processes::Arguments),
    /// Back up running brokers; list, verify, restore and delete backups
    Backup(backup::Arguments),
    /// Show, pause, skip, resume and remove sinks of the log, such as the history
    Sinks(sinks::Arguments),
    /// Print the committed records of a partition as JSON lines
    Records(records::Arguments),
    /// Put load on a gateway, measure it, and check exactly-once completion
    Load(load::Arguments),
    /// Inspect the journal of a stopped broker
    Journal(journal::Arguments),
    /// Examine this machine, data directory and settings, and recommend changes; takes the flags of `start`
    Doctor(Box<doctor::Arguments>),
    /// Show and change what a running broker logs
    Log(log::Arguments),
    /// Measure a broker, or a layer of it, beside what the bare machine does
    Bench(bench::Arguments),
    /// Simulate clusters with faults; each run is reproducible from its seed
    Sim(sim::Arguments),
    /// Evaluate decisions
    Dmn(dmn::Arguments),
    /// Evaluate FEEL expressions
    Feel(feel::Arguments),
    /// Print what a shell needs to complete commands of tidemill
    Completions(completions::Arguments),
    /// Write the pages for `man` into a folder
    #[command(hide = true)]
    Manual(completions::ManualArguments),
}

fn main() -> ExitCode {
    // The profile is for clients only. A broker starts even if it is invalid.
    let is_client = std::env::args_os().nth(1).is_none_or(|verb| verb != "start" && verb != "dev");
    let profile = match is_client.then(profile::read).transpose() {
        Ok(profile) => profile.unwrap_or_default(),
        Err(error) => return output::complain(&error),
    };
    let matches = profile::apply(environment::without_empty(Cli::command()), &profile).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let verb = matches.subcommand_name().expect("there is always a verb");
    // A broker writes the warnings to its log instead.
    if verb != "start" && verb != "dev" {
        let misspelt = environment::unread(verb).into_iter().filter(environment::Unread::is_misspelt);
        misspelt.for_each(|unread| output::note(&output::escaped(&unread.to_string())));
    }
    let done = match cli.verb {
        Verb::Dev(arguments) => return dev::run(*arguments),
        Verb::Start(arguments) => return start::run(*arguments),
        Verb::Init(arguments) => init::run(&arguments),
        Verb::Status(arguments) => status::run(&arguments),
        Verb::Cluster(arguments) => cluster::run(&arguments),
        Verb::Topic(arguments) => topic::run(&arguments),
        Verb::Login(arguments) => login::run(&arguments),
        Verb::Logout(arguments) => login::logout(&arguments),
        Verb::User(arguments) => user::run(&arguments),
        Verb::Role(arguments) => role::run(&arguments),
        Verb::Deploy(arguments) => deploy::run(&arguments),
        Verb::Create(arguments) => create::run(&arguments),
        Verb::Worker(arguments) => worker::run(&arguments),
        Verb::Publish(arguments) => publish::run(&arguments),
        Verb::Cancel(arguments) => cancel::run(&arguments),
        Verb::Resolve(arguments) => resolve::run(&arguments),
        Verb::Retry(arguments) => retry::run(&arguments),
        Verb::Batch(arguments) => batch::run(&arguments),
        Verb::Instance(arguments) => instance::run(&arguments),
        Verb::Incidents(arguments) => incidents::run(&arguments),
        Verb::Search(arguments) => search::run(&arguments),
        Verb::Processes(arguments) => processes::run(&arguments),
        Verb::Backup(arguments) => backup::run(&arguments),
        Verb::Sinks(arguments) => sinks::run(&arguments),
        Verb::Records(arguments) => records::run(&arguments),
        Verb::Load(arguments) => load::run(&arguments),
        Verb::Journal(arguments) => journal::run(&arguments),
        Verb::Doctor(arguments) => doctor::run(&arguments),
        Verb::Log(arguments) => log::run(&arguments),
        Verb::Bench(arguments) => bench::run(&arguments),
        Verb::Sim(arguments) => sim::run(&arguments),
        Verb::Dmn(arguments) => dmn::run(&arguments),
        Verb::Feel(arguments) => feel::run(&arguments),
        Verb::Completions(arguments) => completions::run(&arguments, Cli::command()),
        Verb::Manual(arguments) => completions::write_manual(&arguments, Cli::command()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => output::complain(&error),
    }
}
