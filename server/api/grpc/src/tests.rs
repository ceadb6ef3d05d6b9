//! Request messages become the right commands, and events become the right response messages.

use serde_json::{Value as Json, json};
use tidemill_dispatch::commands::{self, Command, Header, Lane, Scratch};
use tidemill_dispatch::route::Route;
use tidemill_dispatch::{ApiError, ErrorCode, Event};
use tidemill_record::frame::{AnswerFrame, encoded};
use tidemill_record::value::{self, *};
use tidemill_record::{
    DecisionEvaluationIntent, Intent, ListBuffer, PackedValue, ProcessInstanceCreationIntent,
};

use crate::proto::gateway::deployment::Metadata;
use crate::proto::gateway::migrate_process_instance_request::{MappingInstruction, MigrationPlan};
use crate::proto::gateway::modify_process_instance_request as modify;
use crate::proto::gateway::{self as proto};
use crate::{requests, responses};

/// A message with these fields, and defaults for the others.
macro_rules! message {
    ($($name:ident)::+ { $($field:ident: $value:expr),* }) => {{
        #[allow(clippy::needless_update, clippy::useless_conversion, reason = "it depends on the message")]
        let message = $($name)::+ { $($field: $value.into(),)* ..Default::default() };
        message
    }};
}

/// Encodes a command, checks these fields of its value, and returns its header.
macro_rules! encode {
    ($command:expr, $value:ident, $fields:tt) => {{
        let (mut scratch, mut text) = (Scratch::default(), String::new());
        let header: Header = $command.encode(&mut scratch).unwrap();
        $value::take(&scratch.value).unwrap().print(&mut text);
        assert_contains(&serde_json::from_str(&text).unwrap(), &json!($fields));
        header
    }};
}

fn assert_contains(actual: &Json, expected: &Json) {
    match (actual, expected) {
        (Json::Object(_), Json::Object(fields)) => {
            fields.iter().for_each(|(name, value)| assert_contains(&actual[name], value))
        }
        (Json::Array(items), Json::Array(others)) if items.len() == others.len() => {
            items.iter().zip(others).for_each(|(item, other)| assert_contains(item, other));
        }
        _ => assert_eq!(actual, expected),
    }
}

fn error(command: Result<impl Command, ApiError>) -> ApiError {
    command.and_then(|command| command.encode(&mut Scratch::default())).unwrap_err()
}

fn event<'a>(key: i64, intent: i32, value: &impl Value<'a>) -> Event {
    Event::from(&AnswerFrame { key, intent, value: &encoded(value), ..Default::default() })
}

#[test]
fn job_requests() -> Result<(), ApiError> {
    let request = message!(proto::ActivateJobsRequest {
        r#type: "t",
        worker: "w",
        timeout: 9,
        max_jobs_to_activate: 1_000_000
    });
    encode!(requests::activate_jobs(request)?, JobBatchValue,
        {"type": "t", "worker": "w", "timeout": 9, "maxJobsToActivate": 1024, "jobs": [], "tenantIds": ["<default>"]});
    let request = message!(proto::CompleteJobRequest { job_key: 5, variables: r#"{"a":1}"# });
    let header = encode!(requests::complete_job(request)?, JobValue, {"variables": {"a": 1}, "retries": -1, "timeout": -1});
    assert_eq!((header.route, header.lane, header.key), (Route::Key(5), Lane::Reserved, 5));
    let request = message!(proto::FailJobRequest { retries: 2, error_message: "no", retry_back_off: 500 });
    encode!(requests::fail_job(request)?, JobValue, {"retries": 2, "errorMessage": "no", "retryBackoff": 500});
    let request = message!(proto::ThrowErrorRequest {
        error_code: "E1",
        error_message: "no",
        variables: r#"{"x":[1]}"#
    });
    encode!(requests::throw_error(request)?, JobValue, {"errorCode": "E1", "errorMessage": "no", "variables": {"x": [1]}});
    let request = message!(proto::UpdateJobRetriesRequest { retries: 7, operation_reference: 11 });
    assert_eq!(
        encode!(requests::update_job_retries(request)?, JobValue, {"retries": 7}).operation_reference,
        11
    );
    let request = message!(proto::UpdateJobTimeoutRequest { job_key: 3, timeout: 5 });
    let header = encode!(requests::update_job_timeout(request)?, JobValue, {"timeout": 5, "deadline": -1});
    assert_eq!((header.key, header.operation_reference), (3, -1));
    Ok(())
}

#[test]
fn process_instance_requests() -> Result<(), ApiError> {
    let start = vec![message!(proto::ProcessInstanceCreationStartInstruction { element_id: "task" })];
    let request = message!(proto::CreateProcessInstanceRequest {
        bpmn_process_id: "p",
        version: -1,
        start_instructions: start
    });
    let header = encode!(requests::create(request)?, ProcessInstanceCreationValue,
        {"bpmnProcessId": "p", "version": -1, "processInstanceKey": -1, "startInstructions": [{"elementId": "task"}]});
    assert_eq!((header.key, header.route), (-1, Route::Anywhere));

    let request =
        message!(proto::CreateProcessInstanceWithResultRequest { fetch_variables: ["a".to_owned()] });
    let (command, mut scratch) = (requests::create_with_result(request)?, Scratch::default());
    assert_eq!(
        command.encode(&mut scratch)?.intent,
        ProcessInstanceCreationIntent::CreateWithAwaitingResult.into()
    );
    let value = ProcessInstanceCreationValue::take(&scratch.value).unwrap();
    assert_eq!((value.fetch_variables.iter().collect(), command.timeout_ms()), (vec!["a"], None));

    let request = message!(proto::CancelProcessInstanceRequest { process_instance_key: 4 });
    let header = encode!(requests::cancel(request)?, ProcessInstanceValue, {"processInstanceKey": -1});
    assert_eq!((header.key, header.lane), (4, Lane::Reserved));
    let request = message!(proto::ResolveIncidentRequest { incident_key: 4 });
    assert_eq!(encode!(requests::resolve_incident(request)?, IncidentValue, {"jobKey": -1}).key, 4);
    let request = message!(proto::SetVariablesRequest {
        element_instance_key: 8,
        variables: r#"{"v":2}"#,
        local: true
    });
    let header = encode!(requests::set_variables(request)?, VariableDocumentValue,
        {"scopeKey": 8, "updateSemantics": "LOCAL", "variables": {"v": 2}});
    assert_eq!((header.key, header.route), (-1, Route::Key(8)));

    let mappings = [message!(MappingInstruction { source_element_id: "a", target_element_id: "b" })];
    let plan = message!(MigrationPlan { target_process_definition_key: 7, mapping_instructions: mappings });
    let request =
        message!(proto::MigrateProcessInstanceRequest { process_instance_key: 4, migration_plan: plan });
    encode!(requests::migrate(request)?, ProcessInstanceMigrationValue, {"processInstanceKey": 4,
        "targetProcessDefinitionKey": 7, "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "b"}]});
    Ok(())
}

#[test]
fn modifications() -> Result<(), ApiError> {
    let variables = [message!(modify::VariableInstruction { scope_id: "b", variables: r#"{"y":2}"# })];
    let request = message!(proto::ModifyProcessInstanceRequest {
        process_instance_key: 4,
        activate_instructions: [message!(modify::ActivateInstruction {
            element_id: "b",
            ancestor_element_instance_key: 7,
            variable_instructions: variables
        })],
        terminate_instructions: [
            message!(modify::TerminateInstruction { element_instance_key: 9 }),
            message!(modify::TerminateInstruction { element_id: "a" }),
        ],
        move_instructions: [message!(modify::MoveInstruction {
            source_element_instance_key: 8,
            target_element_id: "c"
        })]
    });
    let header = encode!(requests::modify(request)?, ProcessInstanceModificationValue, {
        "terminateInstructions": [{"elementInstanceKey": 9}],
        "activateInstructions": [
            {"elementId": "b", "ancestorScopeKey": 7, "variableInstructions": [{"elementId": "b", "variables": {"y": 2}}]}
        ],
        "moveInstructions": [
            {"sourceElementId": "a", "targetElementId": ""}, {"sourceElementInstanceKey": 8, "targetElementId": "c"}
        ],
    });
    assert_eq!((header.key, header.lane), (4, Lane::Normal));
    Ok(())
}

#[test]
fn message_and_resource_requests() -> Result<(), ApiError> {
    let request = message!(proto::PublishMessageRequest {
        name: "paid",
        correlation_key: "a",
        time_to_live: 9,
        message_id: "m"
    });
    let header = encode!(requests::publish_message(request)?, MessageValue,
        {"name": "paid", "correlationKey": "a", "timeToLive": 9, "messageId": "m", "deadline": -1});
    assert_eq!(header.route, Route::Correlation(97));
    let request = message!(proto::BroadcastSignalRequest { signal_name: "alarm", variables: r#"{"a":1}"# });
    let header = encode!(requests::broadcast_signal(request)?, SignalValue, {"signalName": "alarm", "variables": {"a": 1}});
    assert_eq!(header.route, Route::Deployment);

    let request = message!(proto::DeployResourceRequest {
        resources: [message!(proto::Resource { name: "p", content: "x" })]
    });
    let header = encode!(requests::deploy_resource(request)?, DeploymentValue,
        {"resources": [{"resourceName": "p", "resource": "eA=="}]});
    assert_eq!(header.route, Route::Deployment);
    let request = message!(proto::DeployProcessRequest {
        processes: [message!(proto::ProcessRequestObject { definition: "x" })]
    });
    encode!(requests::deploy_process(request)?, DeploymentValue, {"resources": [{"resource": "eA=="}]});
    let request = message!(proto::DeleteResourceRequest { resource_key: 4 });
    assert_eq!(
        encode!(requests::delete_resource(request)?, ResourceDeletionValue, {"resourceKey": 4}).route,
        Route::Key(4)
    );
    let request = message!(proto::EvaluateDecisionRequest { decision_id: "d", variables: r#"{"a":2}"# });
    let header = encode!(requests::evaluate_decision(request)?, DecisionEvaluationValue,
        {"decisionId": "d", "variables": {"a": 2}});
    assert_eq!(header.route, Route::Anywhere);
    Ok(())
}

#[test]
fn commands_without_an_rpc() {
    let items =
        commands::AddBatchItems { key: 7, first_index: 1_000, item_keys: vec![5, 6], ..Default::default() };
    let header = encode!(items, BatchOperationChunkValue, {"batchOperationKey": 7, "firstIndex": 1_000, "itemKeys": [5, 6]});
    assert_eq!((header.key, header.route), (-1, Route::Key(5)));
    let cancel = commands::ChangeBatchOperation { key: 7, change: commands::BatchChange::Cancel };
    let header =
        encode!(cancel, BatchOperationLifecycleValue, {"batchOperationKey": 7, "failedPercentMax": -1});
    assert_eq!((header.route, header.lane), (Route::Key(7), Lane::Reserved));
    let changes = message!(commands::UserTaskChanges {
        candidate_users: vec!["ann".to_owned()],
        due_date: String::new()
    });
    let update = commands::ChangeUserTask {
        key: 7,
        action: "plan".into(),
        step: commands::UserTaskStep::Update(changes),
        caller: commands::TaskCaller::default(),
    };
    encode!(update, UserTaskValue,
        {"changedAttributes": ["candidateUsersList", "dueDate"], "candidateUsersList": ["ann"], "priority": 50,
         "action": "plan"});
}

#[test]
fn invalid_requests_are_named() {
    let create = |request| error(requests::create(request)).message;
    assert_eq!(
        create(message!(proto::CreateProcessInstanceRequest { tenant_id: "abc" })),
        "Expected to handle gRPC request CreateProcessInstance with tenant identifier 'abc', but multi-tenancy is disabled"
    );
    assert_eq!(
        create(message!(proto::CreateProcessInstanceRequest { runtime_instructions: [Default::default()] })),
        "Expected each of the runtimeInstructions of CreateProcessInstance to be 'terminate', but one is empty or unknown"
    );
    let eleven = "a b c d e f g h i j k".split(' ').collect();
    for tags in [vec![""], vec!["9"], vec!["a b"], vec![&*"a".repeat(101)], eleven] {
        let tags: Vec<String> = tags.into_iter().map(str::to_owned).collect();
        assert!(
            create(message!(proto::CreateProcessInstanceRequest { tags: tags }))
                .to_lowercase()
                .contains("tag")
        );
    }
    assert!(
        create(message!(proto::CreateProcessInstanceRequest { business_id: "a".repeat(257) }))
            .contains("256")
    );
    let other_tenant = message!(proto::ActivateJobsRequest { tenant_ids: ["abc".to_owned()] });
    assert!(
        error(requests::activate_jobs(other_tenant))
            .message
            .contains("ActivateJobs with tenant identifier 'abc'")
    );
    let result = message!(proto::JobResult { denied: true, r#type: "adHocSubProcess".to_owned() });
    let misfit = requests::complete_job(message!(proto::CompleteJobRequest { result: result }));
    assert!(misfit.is_ok() && error(misfit).code == ErrorCode::InvalidArgument);
    assert_eq!(
        error(requests::set_variables(message!(proto::SetVariablesRequest { variables: "3" }))).message,
        "Property 'variables' is invalid: Expected document to be a root level object, but was 'INTEGER'"
    );
    let long = message!(proto::PublishMessageRequest { name: "n".repeat(40_000) });
    assert_eq!(
        error(requests::publish_message(long)).message,
        "'name' has 40000 bytes; at most 32768 are allowed"
    );
    let moves = [message!(modify::MoveInstruction { source_element_id: "a" })];
    let without_target = message!(proto::ModifyProcessInstanceRequest { move_instructions: moves });
    assert_eq!(error(requests::modify(without_target)).message, "No targetElementId provided.");
}

#[test]
fn a_deployment_lists_processes_then_decisions_then_requirements() {
    let [mut processes, mut decisions, mut graphs] = [(); 3].map(|()| ListBuffer::default());
    processes.push(&message!(value::ProcessMetadata { version: 2, process_definition_key: 7 }));
    decisions.push(&message!(DecisionValue { decision_id: "d", decision_key: 8 }));
    graphs.push(&message!(value::DecisionRequirementsMetadata { decision_requirements_id: "g" }));
    let value = message!(DeploymentValue {
        processes_metadata: processes.as_list(),
        decisions_metadata: decisions.as_list(),
        decision_requirements_metadata: graphs.as_list()
    });
    let response = responses::deployment(&event(6, 0, &value)).unwrap();
    let metadata: Vec<_> =
        response.deployments.into_iter().filter_map(|deployment| deployment.metadata).collect();
    let [Metadata::Process(process), Metadata::Decision(decision), Metadata::DecisionRequirements(graph)] =
        &metadata[..]
    else {
        panic!("{metadata:?}")
    };
    assert_eq!(
        (response.key, process.version, process.process_definition_key, decision.decision_key),
        (6, 2, 7, 8)
    );
    assert_eq!(
        [&decision.dmn_decision_id, &graph.dmn_decision_requirements_id, &graph.tenant_id],
        ["d", "g", "<default>"]
    );
}

#[test]
fn an_evaluation_shows_its_inputs_and_rules() {
    let [mut inputs, mut outputs, mut rules, mut decisions] = [(); 4].map(|()| ListBuffer::default());
    inputs.push(&message!(EvaluatedInputValue { input_value: PackedValue(b"\xa1g") }));
    outputs.push(&message!(EvaluatedOutputValue { output_value: PackedValue(&[20]) }));
    rules.push(&message!(MatchedRuleValue { rule_index: 2, evaluated_outputs: outputs.as_list() }));
    decisions.push(&message!(EvaluatedDecisionValue {
        evaluated_inputs: inputs.as_list(),
        matched_rules: rules.as_list()
    }));
    let value = message!(DecisionEvaluationValue {
        decision_output: PackedValue(&[1]),
        evaluated_decisions: decisions.as_list()
    });
    for (intent, output) in
        [(DecisionEvaluationIntent::Evaluated, "1"), (DecisionEvaluationIntent::Failed, "")]
    {
        let response = responses::evaluation(&event(9, Intent::from(intent).0.into(), &value)).unwrap();
        assert_eq!((response.decision_instance_key, &*response.decision_output), (9, output));
        let decision = &response.evaluated_decisions[0];
        let rule = &decision.matched_rules[0];
        assert_eq!((rule.rule_index, &*rule.evaluated_outputs[0].output_value), (2, "20"));
        assert_eq!(decision.evaluated_inputs[0].input_value, "\"g\"");
    }
}
