//! `tidemill modify`: activates, terminates and moves elements of a running process instance.

use std::time::Duration;

use clap::{ArgGroup, Args};
use http::Method;
use serde_json::{Value, json};
use tidemill_api::batches::InstancePlan;
use tidemill_grpc::proto::gateway::ModifyProcessInstanceRequest;
use tidemill_grpc::proto::gateway::modify_process_instance_request::{
    ActivateInstruction, MoveInstruction, TerminateInstruction, VariableInstruction,
};

use super::connection::{Connection, block_on};
use super::{CliError, output, plan, variables};

/// How long a modification waits for its warnings.
const PLAN_TIMEOUT: Duration = Duration::from_secs(5);

/// Command-line options.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("instructions").required(true).multiple(true).args(["activate", "terminate", "moves"])))]
#[command(group(ArgGroup::new("activations").multiple(true).args(["activate", "moves"])))]
pub struct Arguments {
    /// Key of the process instance
    #[arg(value_name = "KEY")]
    key: i64,
    /// Terminate SOURCE and activate TARGET instead. SOURCE is an element ID or an element instance key, and TARGET is an
    /// element ID. Can be repeated
    #[arg(long = "move", value_name = "SOURCE=TARGET", value_parser = parse_pair)]
    moves: Vec<(String, String)>,
    /// Activate the element with this ID. Can be repeated
    #[arg(long, value_name = "ELEMENT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    activate: Vec<String>,
    /// Terminate all instances of the element with this ID, or the element instance with this key. Can be repeated
    #[arg(long, value_name = "ELEMENT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    terminate: Vec<String>,
    /// Variables to set in the process instance before elements are activated: a JSON object, @FILE, or - for standard input
    #[arg(long, value_name = "JSON", requires = "activations")]
    variables: Option<String>,
    /// Key of the element instance inside which elements are activated. This is needed if their subprocess has several
    /// active instances
    #[arg(long, value_name = "KEY", requires = "activations")]
    ancestor: Option<i64>,
    /// Show the affected elements and the warnings, but do not modify the instance. Fails if the modification would fail
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Parses `SOURCE=TARGET`. Element IDs are XML names, which cannot contain an equals sign.
pub fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=').map(|(source, target)| (source.trim(), target.trim())) {
        Some((source, target)) if !source.is_empty() && !target.is_empty() => {
            Ok((source.into(), target.into()))
        }
        _ => Err("expected SOURCE=TARGET, such as check-credit=ship".to_owned()),
    }
}

/// Returns either an element instance key or an element ID. An ID cannot start with a digit.
fn key_or_id(text: &str) -> (i64, String) {
    text.parse().ok().filter(|key| *key > 0).map_or_else(|| (0, text.to_owned()), |key| (key, String::new()))
}

impl Arguments {
    fn request(&self, mut variables: Option<String>) -> ModifyProcessInstanceRequest {
        // Only the first activation carries the variables. An empty scope is the process instance.
        let mut variable_instructions = || {
            Vec::from_iter(
                variables.take().map(|variables| VariableInstruction { variables, scope_id: String::new() }),
            )
        };
        let ancestor_element_instance_key = self.ancestor.unwrap_or(-1);
        let activations = self.activate.iter().map(|id| ActivateInstruction {
            element_id: id.clone(),
            ancestor_element_instance_key,
            variable_instructions: variable_instructions(),
        });
        let activate_instructions = activations.collect();
        let moves = self.moves.iter().map(|(source, target)| {
            let (source_element_instance_key, source_element_id) = key_or_id(source);
            MoveInstruction {
                source_element_instance_key,
                source_element_id,
                target_element_id: target.clone(),
                variable_instructions: variable_instructions(),
                ancestor_element_instance_key,
                infer_ancestor_scope_from_source_hierarchy: self.ancestor.is_none(),
                use_source_parent_key_as_ancestor_scope_key: false,
            }
        });
        let terminations = self.terminate.iter().map(|element| {
            let (element_instance_key, element_id) = key_or_id(element);
            TerminateInstruction { element_instance_key, element_id }
        });
        ModifyProcessInstanceRequest {
            process_instance_key: self.key,
            activate_instructions,
            move_instructions: moves.collect(),
            terminate_instructions: terminations.collect(),
            operation_reference: None,
        }
    }
}

/// Converts a gRPC modification request to the JSON body of its REST equivalent.
fn rest_body(request: &ModifyProcessInstanceRequest) -> String {
    // The variables are inserted as text, so that their numbers keep all digits. No other string can contain this one.
    const PLACEHOLDER: &str = "\0";
    let mut given = None;
    let mut variables = |list: &[VariableInstruction]| -> Value {
        given = given.take().or_else(|| list.first().map(|it| it.variables.clone()));
        list.iter().map(|_| json!({"variables": PLACEHOLDER})).collect()
    };
    let key = |key: i64| (key > 0).then(|| key.to_string());
    let id = |id: &str| (!id.is_empty()).then(|| id.to_owned());
    let activations = request.activate_instructions.iter().map(|it| {
        json!({
            "elementId": it.element_id,
            "ancestorElementInstanceKey": key(it.ancestor_element_instance_key),
            "variableInstructions": variables(&it.variable_instructions),
        })
    });
    let activations: Value = activations.collect();
    let moves = request.move_instructions.iter().map(|it| {
        json!({
            "sourceElementInstruction": {
                "sourceElementId": id(&it.source_element_id),
                "sourceElementInstanceKey": key(it.source_element_instance_key),
            },
            "targetElementId": it.target_element_id,
            "ancestorScopeInstruction": {
                "ancestorScopeType": it.infer_ancestor_scope_from_source_hierarchy.then_some("inferred"),
                "ancestorElementInstanceKey": key(it.ancestor_element_instance_key),
            },
            "variableInstructions": variables(&it.variable_instructions),
        })
    });
    let moves: Value = moves.collect();
    let terminations = request.terminate_instructions.iter();
    let terminations: Value = terminations
        .map(
            |it| json!({"elementId": id(&it.element_id), "elementInstanceKey": key(it.element_instance_key)}),
        )
        .collect();
    let body = json!({"activateInstructions": activations, "moveInstructions": moves, "terminateInstructions": terminations});
    let given = given.filter(|text| !text.trim().is_empty());
    body.to_string().replacen(&json!(PLACEHOLDER).to_string(), given.as_deref().unwrap_or("{}"), 1)
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (key, connection) = (arguments.key, &arguments.connection);
    let request = arguments.request(arguments.variables.as_deref().map(variables::read).transpose()?);
    let failure = format!("cannot modify process instance {key}");
    let (path, body) = (format!("/v2/process-instances/{key}/modification/plan"), rest_body(&request));
    if arguments.dry_run {
        let plan = connection.post_text(&path, body).and_then(|plan| plan::check(&plan).map(|()| plan));
        let plan = plan.map_err(|error| error.context(&failure).for_key("process instance", key))?;
        let (activated, terminated) = (&plan.activated_elements, &plan.terminated_elements);
        if plan::is_shown(terminated) {
            output::table_of!(terminated, |it| "TERMINATE": it.element_id, "COUNT": it.count);
        }
        if plan::is_shown(activated) {
            output::table_of!(activated, |it| "ACTIVATE": it.element_id, "COUNT": it.count);
        }
        let data = json!({"processInstanceKey": key, "activatedElements": activated, "terminatedElements": terminated});
        plan::report(&plan, data, &format!("process instance {key} can be modified; nothing was changed"));
        return Ok(());
    }
    // The modification itself needs only the gRPC address, so it does not depend on the plan.
    let plan = connection.request_within(Method::POST, &path, body, PLAN_TIMEOUT);
    block_on(async {
        let response = connection.client().await?.modify_process_instance(request).await;
        response.map_err(|status| CliError::not_done(failure)(status).for_key("process instance", key))
    })?;
    let plan = plan.unwrap_or_else(|error| {
        output::note(&format!("tidemill: cannot get the warnings of the modification: {error}"));
        InstancePlan::default()
    });
    plan::report(&plan, json!({"processInstanceKey": key}), &format!("modified process instance {key}"));
    Ok(())
}
