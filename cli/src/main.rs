//! The `tidemill` binary, which contains the broker, the command-line client and the tools. Each subcommand has its own
//! module. Results go to standard output, as text or as JSON. Notes and errors go to standard error.

mod activate;
mod applicability;
mod backup;
mod batch;
mod bench;
mod bulk;
mod check;
mod cluster;
mod cluster_variable;
mod complete;
mod completions;
mod config;
mod confirmation;
mod connection;
mod connectors;
mod convert;
mod create;
mod delete;
mod deploy;
mod dev;
mod dmn;
mod doctor;
mod document;
mod ended_instance;
mod environment;
mod error;
mod feel;
mod files;
mod help;
mod incidents;
mod init;
mod instance;
mod instance_state;
mod job_policy;
mod journal;
mod json;
mod listeners;
mod load;
mod log;
mod login;
mod migrate;
mod modify;
mod output;
mod parent;
mod plan;
mod processes;
mod profile;
mod publish;
mod records;
mod replay;
mod resolve;
mod retry;
mod role;
mod search;
mod set_variables;
mod signal;
mod sinks;
mod standby;
mod start;
mod status;
mod test;
mod topic;
mod trigger;
mod user;
mod variables;
mod version;
mod worker;

use std::process::ExitCode;

use clap::{ArgMatches, FromArgMatches, Parser, Subcommand};
// Replaces the name lookups of the C library.
use tidemill_resolver as _;

use error::CliError;
use json::Format;
use version::{VERSION, long_version};

/// A durable workflow broker for BPMN processes, compatible with Camunda 8 clients.
#[derive(Parser, Debug)]
#[command(name = "tidemill", version = VERSION, long_version = long_version(), propagate_version = true, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

// Each command also needs a group in `help.rs` and an example in `help/examples.rs`.
#[derive(Subcommand, Debug)]
enum Verb {
    /// Run a broker for local development
    ///
    /// The broker listens on the loopback interface, with the history, connectors, the controllable clock and purge enabled.
    /// Its data is temporary unless you specify --data-dir.
    Dev(Box<dev::Arguments>),
    /// Run a broker
    ///
    /// The broker runs in the foreground until it receives SIGTERM or you press Ctrl-C.
    #[command(after_help = start::exit_codes())]
    Start(Box<start::Arguments>),
    /// Run the built-in connectors in a separate process
    ///
    /// Use this command to keep the brokers away from the internet. It serves all topics that its credentials give access to,
    /// unless you specify --topic. You can run several of these processes for one cluster.
    Connectors(Box<connectors::Arguments>),
    /// Write a configuration file that documents every setting, or all files of a production cluster
    ///
    /// Settings that you specify as options, or in the file given with --config, are enabled in the new file. All others are
    /// commented out.
    Init(Box<init::Arguments>),
    /// Check this machine and the broker's settings, and recommend changes
    Doctor(Box<doctor::Arguments>),
    /// Find deadlocks and other faults in models, without a broker
    ///
    /// The command validates the files as a deployment would, and checks the references between them. It also finds deadlocks,
    /// unreachable elements, loops without an exit, uncaught errors, and overlaps and gaps in decision tables. It exits with
    /// status 1 if there is a finding other than a note.
    Check(check::Arguments),
    /// Convert older user tasks and embedded forms in BPMN files
    ///
    /// The command adds `zeebe:userTask` to user tasks that run as jobs, and moves each embedded form to a file next to its
    /// model. It rewrites the files, and keeps their diagram and all other text. It exits with status 1 if something cannot be
    /// converted.
    Convert(convert::Arguments),
    /// Run JSON test cases against models, without a broker
    ///
    /// The cases have the format of Camunda Process Test. Each one runs in memory, with a virtual clock. The command exits with
    /// status 1 if a case fails.
    Test(test::Arguments),
    /// Run recorded process instances against changed models
    ///
    /// The instances get their recorded job results and messages at the recorded times, in memory. No worker or connector is
    /// called. The command exits with status 1 unless all instances are the same and all records can be read.
    Replay(replay::Arguments),
    /// Save a process instance as a test case
    SaveTest(replay::SaveArguments),
    /// Deploy BPMN, DMN and form files
    ///
    /// The deployment is atomic: if one file is invalid, nothing is deployed. If no file has changed, all keep their versions.
    Deploy(deploy::Arguments),
    /// Start a process instance
    // Its own --version is the version of the process.
    #[command(disable_version_flag = true)]
    Create(create::Arguments),
    /// Run a program for each job, or complete or fail jobs directly
    Worker(worker::Arguments),
    /// Limit, pause or retry the jobs of a type
    ///
    /// A policy applies to one job type in one topic, across all partitions, brokers and workers.
    #[command(subcommand)]
    JobPolicy(job_policy::Verb),
    /// Share a limit between job types, tenants and connector hosts
    ///
    /// A named limit stands for one service. It has its own concurrency, rate and pause, across all topics.
    #[command(subcommand)]
    JobLimit(job_policy::LimitVerb),
    /// Complete a job or a user task
    Complete(complete::Arguments),
    /// Activate elements in an ad-hoc sub-process
    Activate(activate::Arguments),
    /// Publish a message
    Publish(publish::Arguments),
    /// Broadcast a signal
    ///
    /// The signal reaches every process instance that is waiting for it, and starts every process that has a matching signal
    /// start event.
    Signal(signal::Arguments),
    /// Set, show and delete cluster variables
    ///
    /// Expressions read a cluster variable as `camunda.vars.env.NAME`. Running instances see a change immediately.
    #[command(subcommand)]
    ClusterVariable(cluster_variable::Verb),
    /// Upload, download, list and delete documents
    #[command(subcommand)]
    Document(document::Verb),
    /// Start the processes whose start conditions are true
    ///
    /// Evaluates the conditional start events of the latest process versions, and starts an instance for each true condition.
    Trigger(trigger::Arguments),
    /// List deployed processes and their active instances
    Processes(processes::Arguments),
    /// Show the elements, variables and incidents of a process instance
    ///
    /// For an active instance, the output shows what each element is waiting for. A finished instance is read from the
    /// history, with the start and end time of each element.
    Instance(instance::Arguments),
    /// List open incidents
    Incidents(incidents::Arguments),
    /// Search the history for process instances, jobs, incidents or user tasks
    Search(search::Arguments),
    /// Print the committed records of a partition as JSON lines
    Records(records::Arguments),
    /// Resolve an incident
    ///
    /// The process instance retries the step that failed. If the incident belongs to a job that has no retries left, the job
    /// is given another retry first. For this command, the option for the OAuth scope is called --token-scope.
    Resolve(resolve::Arguments),
    /// Resolve all incidents that match a filter
    ///
    /// The command shows the matching incidents, asks for confirmation, and starts a batch operation.
    Retry(retry::Arguments),
    /// Set variables on a process instance
    SetVariables(set_variables::Arguments),
    /// Move, activate or terminate elements of a process instance
    ///
    /// All instructions are applied together, or not at all. Terminating the last active element cancels the instance.
    Modify(modify::Arguments),
    /// Migrate a process instance to another process version
    #[command(disable_version_flag = true)]
    Migrate(migrate::Arguments),
    /// Suspend a process instance, or all instances that match a filter
    ///
    /// A suspended instance keeps its state, but does not advance until it is resumed.
    Suspend(instance_state::Arguments),
    /// Resume a suspended process instance, or all instances that match a filter
    Resume(instance_state::Arguments),
    /// Cancel a process instance, or all instances that match a filter
    Cancel(instance_state::Arguments),
    /// Delete a deployed resource or a finished process instance
    #[command(subcommand)]
    Delete(delete::Verb),
    /// Monitor and control batch operations
    #[command(subcommand)]
    Batch(batch::Verb),
    /// Show the health of the partitions, backups and sinks
    ///
    /// The command exits with status 1 if a partition is unhealthy, has no leader, or is missing a replica. Without --wait,
    /// it also does if the broker reports a problem, such as failing backups or settings that differ between brokers, or
    /// if a sink is failing.
    ///
    /// For a standby broker, it shows the recovery point, and fails if that broker is not ready for a promotion.
    Status(status::Arguments),
    /// Plan, inspect and change a cluster
    #[command(subcommand)]
    Cluster(cluster::Verb),
    /// Show the settings of all brokers, or change one for the whole cluster
    Config(config::Arguments),
    /// Create, list and delete topics
    #[command(subcommand)]
    Topic(topic::Verb),
    /// Manage the task listeners that apply to all user tasks
    Listeners(listeners::Arguments),
    /// Create, verify, restore and delete backups
    #[command(subcommand)]
    Backup(backup::Verb),
    /// Show the lag of a standby cluster, or promote it
    #[command(subcommand)]
    Standby(standby::Verb),
    /// Export records to other systems and manage the history
    Sinks(sinks::Arguments),
    /// Show or change the log levels of a running broker
    Log(log::Arguments),
    /// Inspect the journal of a stopped broker
    #[command(subcommand)]
    Journal(journal::Verb),
    /// Log in with an OpenID Connect provider
    ///
    /// The token is stored next to the profile, and later commands use it automatically.
    Login(login::Arguments),
    /// Log out and delete the stored token
    Logout(login::LogoutArguments),
    /// Manage users and passwords
    #[command(subcommand)]
    User(user::Verb),
    /// Show roles and their permissions
    #[command(subcommand)]
    Role(role::Verb),
    /// Evaluate FEEL expressions without a broker
    #[command(subcommand)]
    Feel(feel::Verb),
    /// Evaluate DMN decisions without a broker
    #[command(subcommand)]
    Dmn(dmn::Verb),
    /// Generate load, and verify that every instance completes exactly once
    Load(load::Arguments),
    /// Benchmark brokers and the disk on this machine
    Bench(bench::Arguments),
    /// Print a shell completion script
    Completions(completions::Arguments),
    /// Write the man pages or the reference documentation to a directory
    #[command(hide = true)]
    Manual(completions::ManualArguments),
}

/// The options of the innermost subcommand.
fn innermost(matches: &ArgMatches) -> &ArgMatches {
    matches.subcommand().map_or(matches, |(_, inner)| innermost(inner))
}

/// Prints the help or a usage error, and exits.
fn exit_with_usage(error: &clap::Error) -> ! {
    if error.use_stderr() {
        Format::of_unparsed(std::env::args_os()).select();
        let text = error.to_string();
        let first_paragraph = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
        let message = first_paragraph.split_whitespace().collect::<Vec<_>>().join(" ");
        json::finish(Some(&CliError::invalid(message)));
    }
    error.exit()
}

fn main() -> ExitCode {
    tidemill_core::huge_pages::set_advisor(tidemill_core::platform::advise_huge_pages);
    // The profile is for clients only. A broker starts even if it is invalid.
    let is_client = std::env::args_os().nth(1).is_none_or(|verb| verb != "start" && verb != "dev");
    let profile = match is_client.then(profile::read).transpose() {
        Ok(profile) => profile.unwrap_or_default(),
        Err(error) => {
            Format::of_unparsed(std::env::args_os()).select();
            return output::complain(&error);
        }
    };
    let command = profile::apply(environment::without_empty(help::command()), &profile);
    let matches = command.try_get_matches().unwrap_or_else(|error| exit_with_usage(&json::with_hint(error)));
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| exit_with_usage(&error));
    applicability::check(&matches).unwrap_or_else(|error| exit_with_usage(&error));
    Format::of(&matches).select();
    let verb = matches.subcommand_name().expect("there is always a verb");
    // A broker writes the warnings to its log instead.
    if is_client {
        let misspelt = environment::unread(verb).into_iter().filter(environment::Unread::is_misspelt);
        misspelt.for_each(|unread| output::note(&output::escaped(&unread.to_string())));
        connection::warn_of_mixed_addresses(innermost(&matches));
    }
    let done = match cli.verb {
        Verb::Dev(arguments) => return dev::run(*arguments),
        Verb::Start(arguments) => return start::run(*arguments),
        Verb::Connectors(arguments) => connectors::run(*arguments),
        Verb::Init(arguments) => init::run(&arguments),
        Verb::Status(arguments) => status::run(&arguments),
        Verb::Cluster(verb) => cluster::run(&verb),
        Verb::JobPolicy(verb) => job_policy::run(&verb),
        Verb::JobLimit(verb) => job_policy::run_limit(&verb),
        Verb::ClusterVariable(verb) => cluster_variable::run(&verb),
        Verb::Document(verb) => document::run(&verb),
        Verb::Topic(verb) => topic::run(&verb),
        Verb::Listeners(arguments) => listeners::run(&arguments),
        Verb::Login(arguments) => login::run(&arguments),
        Verb::Logout(arguments) => login::logout(&arguments),
        Verb::User(verb) => user::run(&verb),
        Verb::Role(verb) => role::run(&verb),
        Verb::Check(arguments) => check::run(&arguments),
        Verb::Convert(arguments) => convert::run(&arguments),
        Verb::Test(arguments) => test::run(&arguments),
        Verb::Replay(arguments) => replay::run(&arguments),
        Verb::SaveTest(arguments) => replay::save(&arguments),
        Verb::Deploy(arguments) => deploy::run(&arguments),
        Verb::Create(arguments) => create::run(&arguments),
        Verb::Worker(arguments) => worker::run(&arguments),
        Verb::Publish(arguments) => publish::run(&arguments),
        Verb::Complete(arguments) => complete::run(&arguments),
        Verb::Signal(arguments) => signal::run(&arguments),
        Verb::Activate(arguments) => activate::run(&arguments),
        Verb::Trigger(arguments) => trigger::run(&arguments),
        Verb::SetVariables(arguments) => set_variables::run(&arguments),
        Verb::Modify(arguments) => modify::run(&arguments),
        Verb::Migrate(arguments) => migrate::run(&arguments),
        Verb::Delete(verb) => delete::run(&verb),
        Verb::Suspend(arguments) => instance_state::suspend(&arguments),
        Verb::Resume(arguments) => instance_state::resume(&arguments),
        Verb::Cancel(arguments) => instance_state::cancel(&arguments),
        Verb::Resolve(arguments) => resolve::run(&arguments),
        Verb::Retry(arguments) => retry::run(&arguments),
        Verb::Batch(verb) => batch::run(&verb),
        Verb::Instance(arguments) => instance::run(&arguments),
        Verb::Incidents(arguments) => incidents::run(&arguments),
        Verb::Search(arguments) => search::run(&arguments),
        Verb::Processes(arguments) => processes::run(&arguments),
        Verb::Standby(verb) => standby::run(&verb),
        Verb::Backup(verb) => backup::run(&verb),
        Verb::Config(arguments) => config::run(&arguments),
        Verb::Sinks(arguments) => sinks::run(&arguments),
        Verb::Records(arguments) => records::run(&arguments),
        Verb::Load(arguments) => load::run(&arguments),
        Verb::Journal(verb) => journal::run(&verb),
        Verb::Doctor(arguments) => doctor::run(&arguments),
        Verb::Log(arguments) => log::run(&arguments),
        Verb::Bench(arguments) => bench::run(&arguments),
        Verb::Dmn(verb) => dmn::run(&verb),
        Verb::Feel(verb) => feel::run(&verb),
        Verb::Completions(arguments) => completions::run(&arguments, help::command()),
        Verb::Manual(arguments) => completions::write_manual(&arguments, help::command()),
    };
    match done {
        Ok(()) => {
            json::finish(None);
            ExitCode::SUCCESS
        }
        Err(error) => output::complain(&error),
    }
}
