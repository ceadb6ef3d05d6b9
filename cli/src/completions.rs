//! `tidemill completions` and `tidemill manual`: shell completions, man pages and reference pages, all generated from the
//! definition of the command line.

use std::path::PathBuf;

use clap::{Args, Command};
use clap_complete::Shell;

use super::help::reference;
use super::{CliError, files, output};

/// Command-line options of `completions`.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Shell,
}

/// Command-line options of `manual`.
#[derive(Args, Debug)]
pub struct ManualArguments {
    /// Directory for the pages. It is created if it does not exist
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Write the command-line and configuration reference in Markdown, instead of man pages
    #[arg(long)]
    markdown: bool,
}

/// Runs `completions`.
pub fn run(arguments: &Arguments, mut command: Command) -> Result<(), CliError> {
    // Into memory first: the library panics where a pipe is closed.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut command, "tidemill", &mut script);
    output::line(String::from_utf8_lossy(&script).trim_end());
    Ok(())
}

/// Runs `manual`: writes a man page for each command, or the reference pages.
pub fn write_manual(arguments: &ManualArguments, command: Command) -> Result<(), CliError> {
    let folder = &arguments.folder;
    std::fs::create_dir_all(folder)
        .and_then(|()| match arguments.markdown {
            true => reference::pages(command)
                .iter()
                .try_for_each(|(name, text)| std::fs::write(folder.join(name), text)),
            false => clap_mangen::generate_to(command, folder),
        })
        .map_err(files::failed("write to", folder))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help;

    #[test]
    fn shells_complete_verbs_and_flags() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut help::command(), "tidemill", &mut script);
            let script = String::from_utf8(script).unwrap();
            assert!(script.contains("deploy") && script.contains("replication-factor"), "{shell}");
        }
    }

    #[test]
    fn each_verb_has_a_page() {
        let folder = std::env::temp_dir().join(format!("tidemill-manual-{}", std::process::id()));
        write_manual(&ManualArguments { folder: folder.clone(), markdown: false }, help::command()).unwrap();
        let page = |name: &str| std::fs::read_to_string(folder.join(name)).expect(name);
        assert!(page("tidemill.1").contains("tidemill\\-start"));
        assert!(page("tidemill-start.1").contains("data\\-dir"));
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
