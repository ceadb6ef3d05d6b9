//! `tidemill deploy`: deploys BPMN, DMN and form files, or the directories that contain them.

use std::collections::HashSet;
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tidemill_core::address::BrokerAddress;
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_grpc::proto::gateway::deployment::Metadata;
use tidemill_grpc::proto::gateway::{DeployResourceRequest, DeployResourceResponse, Resource};
use walkdir::WalkDir;

use super::connection::{Connection, block_on, grpc_client};
use super::login::Login;
use super::{CliError, json, output};

/// Extensions of the files that are deployed from a directory. Case is ignored.
const EXTENSIONS: [&str; 4] = ["bpmn", "dmn", "form", "rpa"];
/// Directories of build tools, which hold dependencies and copies of the project's own files.
const SKIPPED_DIRECTORIES: [&str; 2] = ["node_modules", "target"];
/// Maximum number of files and directories that one directory search visits.
const ENTRY_COUNT_MAX: usize = 100_000;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Files to deploy, or directories that contain them
    ///
    /// A directory is searched recursively for .bpmn, .dmn, .form and .rpa files. Hidden files, hidden directories,
    /// `node_modules` and `target` are skipped. Any other file is deployed, as a generic resource, only if it is named.
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// The types of resources: name of the list in the JSON output, type in the table, and the fields of the table.
const TYPES: [(&str, &str, [&str; 4]); 5] = [
    ("processes", "process", ["bpmnProcessId", "version", "processDefinitionKey", "resourceName"]),
    ("decisions", "decision", ["dmnDecisionId", "version", "decisionKey", "resourceName"]),
    (
        "decisionRequirements",
        "decision requirements",
        ["dmnDecisionRequirementsId", "version", "decisionRequirementsKey", "resourceName"],
    ),
    ("forms", "form", ["formId", "version", "formKey", "resourceName"]),
    ("resources", "resource", ["resourceId", "version", "resourceKey", "resourceName"]),
];

/// The result of a deployment. It is displayed as a table with one row per resource.
#[derive(Debug)]
pub struct Deployed(Value);

impl fmt::Display for Deployed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&output::format_table(&["TYPE", "ID", "VERSION", "KEY", "FILE"], &rows(&self.0)))
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let files = expand(&arguments.paths)?;
    let address = block_on(connection.grpc_address())?;
    let deployed = deploy_files(&address, connection.topic.as_deref(), &connection.login, &files)?;
    match json::is_requested() {
        true => json::print_either(with_rest_names(deployed.0.clone()), json::keyed(deployed.0)),
        false => output::line(&deployed.to_string()),
    }
    Ok(())
}

/// Renames the fields of a deployment to those of the REST API.
fn with_rest_names(mut deployed: Value) -> Value {
    let names = [
        ("bpmnProcessId", "processDefinitionId"),
        ("dmnDecisionId", "decisionDefinitionId"),
        ("dmnDecisionName", "name"),
        ("decisionKey", "decisionDefinitionKey"),
        ("dmnDecisionRequirementsId", "decisionRequirementsId"),
        ("dmnDecisionRequirementsName", "name"),
    ];
    for (list, ..) in TYPES {
        deployed[list] =
            json::items(&deployed[list]).iter().map(|item| json::renamed(item.clone(), &names)).collect();
    }
    json::renamed(deployed, &[("key", "deploymentKey")])
}

/// Replaces each directory with its resource files. A file that is named more than once is kept only once.
fn expand(paths: &[PathBuf]) -> Result<Vec<PathBuf>, CliError> {
    let mut files = Vec::new();
    for path in paths {
        let found = if path.is_dir() { resource_files(path)? } else { vec![path.clone()] };
        if found.is_empty() {
            return Err(CliError::Other(format!(
                "{} contains no .bpmn, .dmn, .form or .rpa files",
                path.display()
            )));
        }
        files.extend(found);
    }
    let mut seen = HashSet::new();
    files.retain(|file| seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone())));
    Ok(files)
}

/// Lists the BPMN, DMN, form and RPA files in a directory and its subdirectories, sorted by path. The list may be empty.
///
/// Symbolic links are followed, but each file and directory is visited only once.
///
/// # Errors
/// A directory cannot be read, a resource file is a broken link, or there are too many entries.
pub fn resource_files(directory: &Path) -> Result<Vec<PathBuf>, CliError> {
    list_resources(directory, ENTRY_COUNT_MAX)
}

fn list_resources(directory: &Path, entry_count_max: usize) -> Result<Vec<PathBuf>, CliError> {
    let (mut files, mut visited) = (Vec::new(), HashSet::new());
    let mut entries = WalkDir::new(directory).follow_links(true).sort_by_file_name().into_iter();
    for _ in 0..=entry_count_max {
        let entry = match entries.next() {
            None => return Ok(files),
            Some(Ok(entry)) => entry,
            Some(Err(error)) => {
                let path = error.path().unwrap_or(directory);
                let is_needed =
                    error.depth() == 0 || (!is_skipped(path) && (path.is_dir() || is_resource(path)));
                // Only a symbolic link loop has no I/O error.
                match error.io_error().filter(|_| is_needed) {
                    Some(cause) => return Err(unreadable(path, cause)),
                    None => continue,
                }
            }
        };
        let (path, kind) = (entry.path(), entry.file_type());
        let is_candidate = entry.depth() == 0 || !is_skipped(path);
        let mut is_new = || entry.metadata().map_or(true, |file| visited.insert((file.dev(), file.ino())));
        if kind.is_dir() && !(is_candidate && is_new()) {
            entries.skip_current_dir();
        } else if kind.is_file() && is_candidate && is_resource(path) && is_new() {
            files.push(path.to_owned());
        }
    }
    Err(CliError::Other(format!(
        "{} contains more than {entry_count_max} files and directories; specify the subdirectory that holds the models",
        directory.display()
    )))
}

/// Hidden files include the lock files of editors, such as `.#order.bpmn`.
fn is_skipped(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with('.') || SKIPPED_DIRECTORIES.contains(&&*name)
}

fn is_resource(path: &Path) -> bool {
    path.extension()
        .is_some_and(|extension| EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known)))
}

fn unreadable(path: &Path, error: &std::io::Error) -> CliError {
    CliError::Other(format!("cannot read {}: {error}", path.display()))
}

/// Deploys files to the broker at a gRPC address, as one atomic deployment. Blocks until the broker responds, and
/// prints its warnings.
///
/// Pass `None` and `&Login::default()` for the default topic of a broker without authentication.
///
/// # Errors
/// A file cannot be read, the broker cannot be reached, or it rejects the deployment.
pub fn deploy_files(
    address: &BrokerAddress,
    topic: Option<&str>,
    login: &Login,
    files: &[PathBuf],
) -> Result<Deployed, CliError> {
    let request = DeployResourceRequest { resources: read_resources(files)?, ..Default::default() };
    let response = block_on(async {
        let mut client = grpc_client(address, topic, login).await?;
        client.deploy_resource(request).await.map_err(CliError::not_done("cannot deploy"))
    })?;
    for warning in &response.get_ref().warnings {
        output::note(&format!("warning: {}", output::escaped(warning)));
    }
    Ok(Deployed(json_of(&response.into_inner())))
}

/// A resource is named after its file, without the directory. The broker creates a new version when the name changes, and
/// that should not depend on how the file was specified.
fn read_resources(files: &[PathBuf]) -> Result<Vec<Resource>, CliError> {
    let (mut resources, mut bytes_left) = (Vec::new(), MESSAGE_BYTES_MAX);
    for path in files {
        let mut content = Vec::new();
        let read =
            File::open(path).and_then(|file| file.take(bytes_left as u64 + 1).read_to_end(&mut content));
        read.map_err(|error| unreadable(path, &error))?;
        bytes_left = bytes_left.checked_sub(content.len()).ok_or_else(|| {
            CliError::Other(format!(
                "cannot deploy: {} makes the deployment larger than the limit of {MESSAGE_BYTES_MAX} bytes",
                path.display()
            ))
        })?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        resources.push(Resource { name, content });
    }
    Ok(resources)
}

/// The deployed resources as JSON, with a list for each of [`TYPES`].
fn json_of(answer: &DeployResourceResponse) -> Value {
    let all = || answer.deployments.iter().filter_map(|deployment| deployment.metadata.as_ref());
    // A decision does not name its file, but its decision requirements do.
    let file_of = |requirements_key: i64| {
        all().find_map(|metadata| match metadata {
            Metadata::DecisionRequirements(it) if it.decision_requirements_key == requirements_key => {
                Some(it.resource_name.as_str())
            }
            _ => None,
        })
    };
    let (mut processes, mut decisions) = (Vec::new(), Vec::new());
    let (mut requirements, mut forms) = (Vec::new(), Vec::new());
    for metadata in all() {
        match metadata {
            Metadata::Process(it) => processes.push(json!({
                "bpmnProcessId": it.bpmn_process_id, "version": it.version,
                "processDefinitionKey": it.process_definition_key, "resourceName": it.resource_name,
            })),
            Metadata::Decision(it) => decisions.push(json!({
                "dmnDecisionId": it.dmn_decision_id, "dmnDecisionName": it.dmn_decision_name,
                "version": it.version, "decisionKey": it.decision_key,
                "dmnDecisionRequirementsId": it.dmn_decision_requirements_id,
                "decisionRequirementsKey": it.decision_requirements_key,
                "resourceName": file_of(it.decision_requirements_key),
            })),
            Metadata::DecisionRequirements(it) => requirements.push(json!({
                "dmnDecisionRequirementsId": it.dmn_decision_requirements_id,
                "dmnDecisionRequirementsName": it.dmn_decision_requirements_name, "version": it.version,
                "decisionRequirementsKey": it.decision_requirements_key, "resourceName": it.resource_name,
            })),
            Metadata::Form(it) => forms.push(json!({
                "formId": it.form_id, "version": it.version, "formKey": it.form_key,
                "resourceName": it.resource_name,
            })),
        }
    }
    let resources = answer.resources.iter().map(|it| {
        json!({
            "resourceId": it.resource_id, "version": it.version, "resourceKey": it.resource_key,
            "resourceName": it.resource_name,
        })
    });
    json!({
        "key": answer.key, "processes": processes, "decisions": decisions, "decisionRequirements": requirements,
        "forms": forms, "resources": resources.collect::<Value>(),
    })
}

fn rows(deployed: &Value) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for (list, name, columns) in TYPES {
        for item in deployed[list].as_array().into_iter().flatten() {
            let cells = columns.iter().map(|column| output::cell(&item[*column]));
            rows.push(std::iter::once(name.to_owned()).chain(cells).collect());
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use tidemill_grpc::proto::gateway::{
        DecisionMetadata, DecisionRequirementsMetadata, Deployment, ProcessMetadata,
    };

    use super::*;

    /// A temporary directory with empty files. Its own name is hidden, which must not matter.
    struct Tree(PathBuf);

    impl Tree {
        fn new(name: &str, files: &[&str]) -> Self {
            let root = std::env::temp_dir().join(format!(".tidemill-{name}-{}", std::process::id()));
            for path in files.iter().map(|file| root.join(file)) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "").unwrap();
            }
            Self(root)
        }

        fn link(&self, name: &str, target: &str) {
            std::os::unix::fs::symlink(target, self.0.join(name)).unwrap();
        }

        fn list(&self) -> Vec<String> {
            let files = resource_files(&self.0).unwrap();
            files.iter().map(|file| file.strip_prefix(&self.0).unwrap().display().to_string()).collect()
        }
    }

    impl Drop for Tree {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn a_directory_yields_its_models_in_order() {
        let models = ["A.BPMN", "b/c/d.Form", "b/e.dmn", "dir.bpmn/f.bpmn", "target.bpmn"];
        let others = [
            ".git/x.bpmn",
            "._A.BPMN",
            "b/node_modules/x.bpmn",
            "target/x.dmn",
            "pom.xml",
            "x.bpmn~",
            "bpmn",
        ];
        assert_eq!(Tree::new("order", &[&others[..], &models].concat()).list(), models);
    }

    #[test]
    fn links_are_followed_once() {
        let tree = Tree::new("links", &["a/one.bpmn", ".shared/two.dmn"]);
        tree.link("a/loop", "..");
        tree.link("b", "a");
        tree.link("c", ".shared");
        tree.link("copy.bpmn", "a/one.bpmn");
        tree.link("self", "self");
        tree.link("broken.txt", "missing");
        tree.link(".#lock.bpmn", "missing");
        assert_eq!(tree.list(), ["a/one.bpmn", "c/two.dmn"]);
        assert_eq!(expand(&[tree.0.clone(), tree.0.join("copy.bpmn")]).unwrap().len(), 2);
        tree.link("broken.bpmn", "missing");
        assert!(resource_files(&tree.0).unwrap_err().to_string().contains("broken.bpmn"));
    }

    #[test]
    fn limits_and_empty_directories_are_errors() {
        let tree = Tree::new("limits", &["a.txt", "b.txt"]);
        assert!(list_resources(&tree.0, 3).unwrap().is_empty());
        assert!(list_resources(&tree.0, 2).unwrap_err().to_string().contains("more than 2 files"));
        assert!(expand(std::slice::from_ref(&tree.0)).unwrap_err().to_string().contains("no .bpmn"));
        assert!(resource_files(&tree.0.join("missing")).unwrap_err().to_string().contains("cannot read"));
        let file = tree.0.join("a.txt");
        std::fs::write(&file, vec![b' '; MESSAGE_BYTES_MAX / 2 + 1]).unwrap();
        assert!(read_resources(std::slice::from_ref(&file)).is_ok());
        assert!(read_resources(&[file.clone(), file]).unwrap_err().to_string().contains("limit of 4194304"));
    }

    #[test]
    fn all_that_was_deployed_is_shown() {
        let process = ProcessMetadata {
            bpmn_process_id: "order".into(),
            version: 3,
            process_definition_key: 11,
            resource_name: "order.bpmn".into(),
            ..Default::default()
        };
        let decision = DecisionMetadata {
            dmn_decision_id: "rate".into(),
            version: 1,
            decision_key: 12,
            decision_requirements_key: 13,
            ..Default::default()
        };
        let requirements = DecisionRequirementsMetadata {
            dmn_decision_requirements_id: "rates".into(),
            version: 2,
            decision_requirements_key: 13,
            resource_name: "rate.dmn".into(),
            ..Default::default()
        };
        let all = [
            Metadata::Decision(decision),
            Metadata::DecisionRequirements(requirements),
            Metadata::Process(process),
        ];
        let deployments = all.map(|metadata| Deployment { metadata: Some(metadata) }).to_vec();
        let deployed = json_of(&DeployResourceResponse { key: 10, deployments, ..Default::default() });
        let expected = [
            ["process", "order", "3", "11", "order.bpmn"],
            ["decision", "rate", "1", "12", "rate.dmn"],
            ["decision requirements", "rates", "2", "13", "rate.dmn"],
        ];
        assert_eq!(rows(&deployed), expected);
        assert_eq!(deployed["processes"][0]["processDefinitionKey"], 11);
    }
}
