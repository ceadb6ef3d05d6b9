//! Completes the command line that clap derives: the output options, the examples, and the grouped list of commands.

mod examples;
pub mod reference;

use std::fmt::Write;

use clap::builder::StyledStr;
use clap::{Command, CommandFactory};
use tidemill_broker::config::Settings;

use crate::{Cli, json};

/// The groups of the top-level help, and their commands.
const GROUPS: [(&str, &[&str]); 8] = [
    ("Run a broker", &["dev", "start", "connectors", "init", "doctor"]),
    ("Check models", &["check", "convert", "test", "replay", "save-test"]),
    (
        "Run processes",
        &[
            "deploy",
            "create",
            "worker",
            "job-policy",
            "job-limit",
            "complete",
            "activate",
            "publish",
            "signal",
            "trigger",
            "document",
            "cluster-variable",
        ],
    ),
    ("Inspect processes", &["processes", "instance", "incidents", "search", "records"]),
    (
        "Repair and change processes",
        &[
            "resolve",
            "retry",
            "set-variables",
            "modify",
            "migrate",
            "suspend",
            "resume",
            "cancel",
            "delete",
            "batch",
        ],
    ),
    (
        "Operate a cluster",
        &[
            "status",
            "cluster",
            "config",
            "topic",
            "listeners",
            "backup",
            "standby",
            "sinks",
            "log",
            "journal",
        ],
    ),
    ("Manage access", &["login", "logout", "user", "role"]),
    ("Tools", &["feel", "dmn", "load", "bench", "completions"]),
];

/// Commands whose output is not a result, and that therefore have no `--output` option.
const WITHOUT_OUTPUT: [&str; 6] = ["save-test", "start", "connectors", "init", "completions", "feel repl"];

/// The settings of a broker that `-h` shows. The others need `--help`.
const COMMON_SETTINGS: [&str; 10] = [
    "config",
    "data_dir",
    "grpc_addr",
    "http_addr",
    "rest_addr",
    "partitions",
    "auth",
    "connectors",
    "backup_store",
    "log",
];

const INTRODUCTION: &str = "\
To get started, run `tidemill dev` and open the web console at http://127.0.0.1:9600/.
Camunda 8 clients connect to port 26500 (gRPC) or 8080 (REST).
Run `tidemill COMMAND --help` for the options and examples of a command.";

/// The complete command line.
pub fn command() -> Command {
    let command = Cli::command().mut_subcommands(|subcommand| complete(subcommand, ""));
    let template = template(&command);
    command.help_template(template).after_help(INTRODUCTION)
}

/// Adds the output options and the examples to a command and its subcommands.
fn complete(mut command: Command, parent: &str) -> Command {
    if command.is_hide_set() {
        return command;
    }
    let path = format!("{parent} {}", command.get_name()).trim_start().to_owned();
    command = crate::applicability::hide(command, &path);
    if !command.is_subcommand_required_set() && !WITHOUT_OUTPUT.contains(&&*path) {
        command = json::with_options(command);
    }
    // `dev` and `doctor` have options of their own besides the settings.
    if command.get_arguments().any(|it| it.get_id() == "grpc_addr") {
        let declared = Settings::declarations();
        command = command.mut_args(|argument| {
            let is_setting = declared.iter().any(|it| Some(&*it.name) == argument.get_long());
            let is_rare = is_setting && !COMMON_SETTINGS.contains(&argument.get_id().as_str());
            if is_rare { argument.hide_short_help(true) } else { argument }
        });
    }
    let mut text = StyledStr::new();
    let header = command.get_styles().get_header();
    // Writing to a string cannot fail.
    let _ = write!(text, "{header}Examples:{header:#}");
    for (index, (description, line)) in examples::of(&command, &path).into_iter().enumerate() {
        let _ = write!(text, "{}\n  # {description}\n  {line}", if index == 0 { "" } else { "\n" });
    }
    if let Some(more) = command.get_after_help() {
        let _ = write!(text, "\n\n{more}");
    }
    command.after_help(text).mut_subcommands(|subcommand| complete(subcommand, &path))
}

/// The top-level help, with the commands in groups.
fn template(command: &Command) -> StyledStr {
    let (header, literal) = (command.get_styles().get_header(), command.get_styles().get_literal());
    let width = command.get_subcommands().map(|subcommand| subcommand.get_name().len()).max().unwrap_or(0);
    let mut groups = Vec::new();
    for (title, names) in GROUPS {
        let mut group = format!(" {header}{title}{header:#}\n");
        for name in names {
            let about =
                command.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(group, "  {literal}{name:width$}{literal:#}  {about}");
        }
        groups.push(group);
    }
    // Scripts read the list of commands up to the first empty line, so the lines between groups contain a space.
    let commands = format!("{header}Commands:{header:#}\n{}", groups.join(" \n"));
    let options = format!("{header}Options:{header:#}\n{{options}}");
    format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{commands}\n{options}{{after-help}}")
        .into()
}

/// Splits a help text into its description and the value in `[default: ...]`, which may be followed by more paragraphs.
pub fn split_default(help: &str) -> (String, Option<&str>) {
    let Some((before, rest)) = help.rsplit_once("[default: ") else { return (help.to_owned(), None) };
    let (paragraph, after) = rest.split_at(rest.find("\n\n").unwrap_or(rest.len()));
    let default = paragraph.trim_end().trim_end_matches('.');
    (format!("{}{after}", before.trim_end()), Some(default.strip_suffix(']').unwrap_or(default)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_help_fits_on_two_screens() {
        let mut pending = vec![command().term_width(100)];
        while let Some(mut command) = pending.pop() {
            let line_count = command.render_help().to_string().lines().count();
            assert!(line_count <= 100, "{} has {line_count} lines", command.get_name());
            pending.extend(command.get_subcommands().cloned());
        }
    }

    /// All visible commands below a command, with their paths.
    fn descendants<'a>(command: &'a Command, parent: &str, found: &mut Vec<(String, &'a Command)>) {
        for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
            let path = format!("{parent} {}", subcommand.get_name()).trim_start().to_owned();
            descendants(subcommand, &path, found);
            found.push((path, subcommand));
        }
    }

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let command = command();
        let visible = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
        let mut names: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(names, grouped, "update GROUPS in cli/src/help.rs");
    }

    #[test]
    fn every_command_has_an_example() {
        let (command, mut all) = (command(), Vec::new());
        descendants(&command, "", &mut all);
        assert!(all.len() > 80, "the subcommands were not found");
        for (path, command) in all {
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(
                help.contains(&format!("tidemill {path}")),
                "add an example of `{path}` to cli/src/help/examples.rs"
            );
        }
    }

    #[test]
    fn every_example_is_a_valid_command_line() {
        // Variables in the environment of the test must not supply required options.
        fn without_environment(command: Command) -> Command {
            command.mut_args(|argument| argument.env(None::<&str>)).mut_subcommands(without_environment)
        }
        let mut command = without_environment(command());
        for (description, line) in examples::EXAMPLES {
            assert!(
                line.lines().all(|line| line.len() <= 98) && description.len() <= 96,
                "clap would wrap this example: {line}"
            );
            let words =
                shlex::split(&line.replace("\\\n", "")).unwrap_or_else(|| panic!("invalid quoting: {line}"));
            let words = words.iter().skip_while(|word| *word != "tidemill");
            let words = words.take_while(|word| !["|", "<", ">"].contains(&word.as_str()));
            let matches =
                command.try_get_matches_from_mut(words).unwrap_or_else(|error| panic!("{line}\n{error}"));
            <Cli as clap::FromArgMatches>::from_arg_matches(&matches)
                .unwrap_or_else(|error| panic!("{line}\n{error}"));
        }
    }

    #[test]
    fn a_default_is_separated_from_the_description() {
        assert_eq!(split_default("Port [default: [::1]:7]"), ("Port".to_owned(), Some("[::1]:7")));
        assert_eq!(
            split_default("Port [default: 7]\n\nSee [a]."),
            ("Port\n\nSee [a].".to_owned(), Some("7"))
        );
        assert_eq!(split_default("Port"), ("Port".to_owned(), None));
    }
}
