//! Refuses options that a command would ignore.
//!
//! Clap's conflicts cannot do this, because they also apply to environment variables, which serve many commands at once.

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

/// A condition on the arguments of a command, which are named by their IDs.
#[derive(Clone, Copy, Debug)]
enum When {
    /// This one is set.
    With(&'static str),
    /// None of these is set.
    Without(&'static [&'static str]),
    /// This one has one of the values, also by default.
    Is(&'static str, &'static [&'static str]),
    /// This one has another value.
    Not(&'static str, &'static str),
    /// This one has a value, also from the profile.
    Has(&'static str),
    /// No address or URL uses TLS.
    InClearText,
}

use When::{Has, InClearText, Is, Not, With, Without};

/// Options that have no effect if all conditions hold.
#[derive(Debug)]
struct Rule {
    /// Each one includes its subcommands. Without any, the rule is for all commands that have its options.
    commands: &'static [&'static str],
    options: &'static [&'static str],
    conditions: &'static [When],
    /// Completes the sentence "OPTION has no effect".
    reason: &'static str,
}

const fn rule(
    commands: &'static [&'static str],
    options: &'static [&'static str],
    conditions: &'static [When],
    reason: &'static str,
) -> Rule {
    Rule { commands, options, conditions, reason }
}

const TOPIC: &[&str] = &["topic"];
const BROKER: &[&str] = &["address", "http_address", "topic", "user"];
const CLUSTER_WIDE: &[&str] = &[
    "backup create",
    "backup delete",
    "backup list",
    "cluster acknowledge-loss",
    "cluster add-node",
    "cluster failback",
    "cluster failover",
    "cluster rebalance",
    "cluster remove-node",
    "cluster replace-original",
    "cluster reset-clock",
    "cluster status",
    "cluster transfer",
    "cluster upgrade",
    "config",
    "doctor",
    "job-limit",
    "listeners",
    "log",
    "login",
    "topic",
    "user",
];
const INSTANCE_STATE: &[&str] = &["cancel", "resume", "suspend"];
const BACKUPS: &[&str] = &["backup delete", "backup list"];
const RECORDED: &[&str] = &["replay", "save-test"];
const MOVES: &[&str] = &["cluster add-node", "cluster change", "cluster failback", "cluster remove-node"];

#[rustfmt::skip]
const RULES: &[Rule] = &[
    rule(CLUSTER_WIDE, TOPIC, &[], "here, because the command is not limited to one topic"),
    rule(&["sinks"], TOPIC, &[], "here; to limit a sink to some topics, use --topics with `sinks add` or `sinks change`"),
    rule(&["cluster change"], TOPIC, &[Without(&["partitions", "replication_factor", "min_replication_factor", "cancel"])],
        "on a change of brokers or zones"),
    rule(&["cluster-variable delete", "cluster-variable get", "cluster-variable set"], TOPIC, &[Without(&["tenant"])],
        "on a global variable; use --tenant for the variable of a tenant"),
    rule(&["job-policy pause", "job-policy remove", "job-policy resume", "job-policy set"], TOPIC, &[With("all_topics")],
        "with --all-topics"),
    rule(&["document delete", "document download", "document link", "document upload"], TOPIC, &[With("store_id")],
        "with --store-id"),
    rule(INSTANCE_STATE, &["rate", "canary", "stop_above"], &[With("key")], "on a single instance"),
    rule(INSTANCE_STATE, &["watch"], &[], "here, because only `tidemill retry` watches incidents"),
    rule(&["create"], &["timeout"], &[Without(&["result"])], "without --result"),
    rule(&["resolve"], &["scope"], &[Without(&["variables"])], "without --variables"),
    rule(&["resolve"], &["job"], &[Without(&["retries"])], "without --retries"),
    rule(&["worker"], &["variables"], &[Is("action", &["echo", "fail"])], "unless --action is complete or throw"),
    rule(&["worker"], &["message"], &[Is("action", &["complete", "echo"])], "unless --action is fail or throw"),
    rule(&["worker"], &["error_code"], &[Is("action", &["complete", "echo", "fail"])], "without --action throw"),
    rule(&["worker"], &["back_off"], &[Is("action", &["complete", "echo", "throw"]), Without(&["exec"])],
        "without --exec or --action fail"),
    rule(RECORDED, BROKER, &[With("records")], "with --records"),
    rule(RECORDED, BROKER, &[With("archive")], "with --archive"),
    rule(RECORDED, &["backup_key_file"], &[Without(&["archive"])], "without --archive"),
    rule(&["save-test"], &["mask", "time_zone"], &[Without(&["records", "archive"])],
        "without --records or --archive, because the broker applies its own settings"),
    rule(BACKUPS, BROKER, &[With("backup_store")], "with --backup-store or TIDEMILL_BACKUP_STORE"),
    rule(BACKUPS, &["backup_key_file"], &[Without(&["backup_store"])], "without --backup-store"),
    rule(&["backup restore"], &["cluster_size", "replication_factor", "document_store", "replace_original"], &[With("isolated")],
        "with --isolated"),
    rule(&["user add", "user list", "user remove", "user set-password"], BROKER, &[With("users_file")],
        "with --users-file or TIDEMILL_USERS_FILE"),
    rule(&["user add"], &["password_min_length"], &[Without(&["password_stdin"])], "without --password-stdin"),
    rule(&["sinks change"], &["from"], &[], "here, because the sink keeps its position"),
    rule(MOVES, &["wait_seconds"], &[With("no_wait")], "with --no-wait"),
    rule(&["doctor"], BROKER, &[Without(&["bundle"])], "without --bundle"),
    rule(&[], &["user"], &[Has("token")], "while TIDEMILL_TOKEN or the profile has a token"),
    rule(&[], &["ca", "client_cert", "client_key"], &[InClearText], "without an address that starts with https://"),
    rule(&["load"], &["jobs_at_once", "job_timeout", "job_type", "workers", "work_ms"], &[Is("worker_mode", &["none"])],
        "with --worker-mode none"),
    rule(&["load"], &["payment_ms"], &[Not("workload", "order")], "without --workload order"),
    rule(&["load"], &["rate"], &[Is("mode", &["closed"])], "without --mode open"),
    rule(&["load"], &["job_type"], &[Is("workload", &["order"])], "with --workload order"),
];

impl When {
    fn holds(self, matches: &ArgMatches) -> bool {
        let is_set = |id: &str| source(matches, id).is_some_and(|source| source != ValueSource::DefaultValue);
        let values = |id: &str| matches.try_get_raw(id).ok().flatten().into_iter().flatten();
        match self {
            With(id) => is_set(id),
            Without(ids) => !ids.iter().any(|id| is_set(id)),
            Is(id, wanted) => values(id).any(|value| wanted.iter().any(|it| value == *it)),
            Not(id, other) => values(id).all(|value| value != other),
            Has(id) => values(id).next().is_some(),
            InClearText => {
                let mut all = matches.ids().flat_map(|id| values(id.as_str()));
                !all.any(|value| value.to_string_lossy().to_ascii_lowercase().contains("https://"))
            }
        }
    }
}

/// Where the value of an argument comes from. `None` also if the command does not have the argument.
fn source(matches: &ArgMatches, id: &str) -> Option<ValueSource> {
    matches.try_contains_id(id).ok().and_then(|_| matches.value_source(id))
}

fn is_within(path: &str, command: &str) -> bool {
    path.strip_prefix(command).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

fn rules_of(path: &str) -> impl Iterator<Item = &'static Rule> {
    RULES.iter().filter(move |rule| {
        rule.commands.is_empty() || rule.commands.iter().any(|command| is_within(path, command))
    })
}

/// Removes the options that never apply to a command from its help, and keeps the environment and the profile from setting them.
pub fn hide(command: Command, path: &str) -> Command {
    command.mut_args(|argument: Arg| {
        let id = argument.get_id().as_str();
        let never_applies =
            rules_of(path).any(|rule| rule.conditions.is_empty() && rule.options.contains(&id));
        if never_applies { argument.hide(true).env(None::<&str>) } else { argument }
    })
}

/// Checks the options on a command line.
///
/// # Errors
/// One of them has no effect.
pub fn check(root: &ArgMatches) -> Result<(), clap::Error> {
    let levels = Vec::from_iter(std::iter::successors(root.subcommand(), |(_, inner)| inner.subcommand()));
    let path = Vec::from_iter(levels.iter().map(|(name, _)| *name)).join(" ");
    let (_, matches) = levels.last().expect("there is always a subcommand");
    for rule in rules_of(&path).filter(|rule| rule.conditions.iter().all(|when| when.holds(matches))) {
        if let Some(id) = rule.options.iter().find(|id| source(matches, id) == Some(ValueSource::CommandLine))
        {
            let message = format!("--{} has no effect {}\n", id.replace('_', "-"), rule.reason);
            return Err(clap::Error::raw(ErrorKind::ArgumentConflict, message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves(command: &Command, path: &str, found: &mut Vec<(String, Command)>) {
        for subcommand in command.get_subcommands().filter(|it| it.get_name() != "help") {
            leaves(subcommand, format!("{path} {}", subcommand.get_name()).trim_start(), found);
        }
        if !command.is_subcommand_required_set() {
            found.push((path.to_owned(), command.clone()));
        }
    }

    #[test]
    fn rules_name_existing_commands_and_options() {
        let (mut root, mut all) = (crate::help::command(), Vec::new());
        root.build();
        leaves(&root, "", &mut all);
        for name in RULES.iter().flat_map(|rule| rule.commands) {
            assert!(all.iter().any(|(path, _)| is_within(path, name)), "{name}");
        }
        for (path, command) in &all {
            let find = |id: &str| {
                command.get_arguments().find(|it| it.get_id() == id).unwrap_or_else(|| panic!("{path}: {id}"))
            };
            let has_options = |rule: &&Rule| command.get_arguments().any(|it| it.get_id() == rule.options[0]);
            for rule in rules_of(path).filter(|rule| !rule.commands.is_empty() || has_options(rule)) {
                for id in rule.options {
                    assert_eq!(find(id).get_long(), Some(&*id.replace('_', "-")), "{path}");
                }
                for when in rule.conditions {
                    match when {
                        With(id) | Has(id) | Not(id, _) => _ = find(id),
                        InClearText => {}
                        Without(ids) => ids.iter().for_each(|id| _ = find(id)),
                        Is(id, values) => {
                            let valid = find(id).get_possible_values();
                            let is_valid = |value: &&str| valid.iter().any(|it| it.get_name() == *value);
                            assert!(values.iter().all(is_valid), "{path}: {id}");
                        }
                    }
                }
            }
        }
    }
}
