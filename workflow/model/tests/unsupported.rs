//! Extensions that the engine does not execute are reported by name, and stored models that have them still load.

use tidemill_model::graph::Binding;
use tidemill_model::{read_bpmn, read_deployed_bpmn, render};

fn model(attributes: &str, extensions: &str, condition: &str) -> String {
    format!(
        r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
             xmlns:other="urn:other" id="d" targetNamespace="t"><process id="p" isExecutable="true">
           <serviceTask id="t" {attributes}><documentation>=camunda.secrets.A</documentation>
             <extensionElements><zeebe:taskDefinition type="x"/>{extensions}</extensionElements></serviceTask>
           <startEvent id="s"/><exclusiveGateway id="g"/><sequenceFlow id="f" sourceRef="s" targetRef="g"/>
           <sequenceFlow id="c" sourceRef="g" targetRef="t"><conditionExpression>={condition}</conditionExpression></sequenceFlow>
           </process></definitions>"#
    )
}

/// Expects that the model is accepted (`""`), or rejected with a message that contains `reason`.
#[track_caller]
fn check(xml: &str, reason: &str) {
    let error = read_bpmn("p.bpmn", xml.as_bytes()).err().map(|violations| render("p.bpmn", &violations));
    assert!(
        error.as_ref().map_or(reason.is_empty(), |it| !reason.is_empty() && it.contains(reason)),
        "{error:?}"
    );
    assert!(read_deployed_bpmn("p.bpmn", xml.as_bytes()).is_ok());
}

fn input(attributes: &str) -> String {
    model("", &format!("<zeebe:ioMapping><zeebe:input target='a' {attributes}/></zeebe:ioMapping>"), "true")
}

fn warnings(xml: &str) -> Vec<String> {
    let warnings = read_bpmn("p.bpmn", xml.as_bytes()).unwrap().warnings;
    warnings.iter().map(|warning| format!("{}: {}", warning.kind, warning.message)).collect()
}

#[test]
fn unknown_elements_and_attributes_get_a_warning() {
    for (xml, expected) in [
        (
            model("", "<zeebe:teleport/>", "true"),
            "teleport: The unknown extension element 'zeebe:teleport' is ignored",
        ),
        (
            model("zeebe:async='true'", "", "true"),
            "serviceTask: The unknown attribute 'zeebe:async' of 'serviceTask' is ignored",
        ),
        (input("sorce='=1'"), "input: The unknown attribute 'sorce' of 'zeebe:input' is ignored"),
        (
            input("zeebe:source='=1'"),
            "input: The unknown attribute 'zeebe:source' of 'zeebe:input' is ignored",
        ),
    ] {
        let found = warnings(&xml);
        assert!(
            found.len() == 1 && found[0].starts_with(&format!("{expected}. Correct or remove it")),
            "{found:?}"
        );
    }
}

#[test]
fn an_agent_definition_is_accepted_if_its_type_fits_the_element() {
    let agent = |agent_type: &str| format!("<zeebe:agentDefinition agentType='{agent_type}'/>");
    let on = |kind: &str, agent_type: &str| {
        let inside = if kind == "adHocSubProcess" { "<task id='tool'/>" } else { "" };
        let task = model("", &agent(agent_type), "true");
        task.replace("</serviceTask>", &format!("{inside}</{kind}>")).replace("serviceTask", kind)
    };
    for (kind, accepted, rejected) in [
        ("serviceTask", &["aiAgentTask", "external"][..], &["aiAgentSubProcess"][..]),
        ("adHocSubProcess", &["aiAgentSubProcess", "external"], &["aiAgentTask"]),
        ("sendTask", &[], &["aiAgentTask", "aiAgentSubProcess", "external"]),
    ] {
        accepted.iter().for_each(|it| assert!(warnings(&on(kind, it)).is_empty(), "{it} on {kind}"));
        rejected.iter().for_each(|it| check(&on(kind, it), "is only allowed on"));
    }
    check(&on("serviceTask", "other"), "'agentType' must be one of");
    check(&model("", "<zeebe:agentDefinition/>", "true"), "'agentType' must be one of");
    check(&model("", &agent("external").repeat(2), "true"), "at most one 'zeebe:agentDefinition'");
}

#[test]
fn an_unused_version_tag_is_ignored_only_on_a_linked_resource() {
    for (binding, expected) in [
        ("", Binding::Latest),
        ("bindingType='latest'", Binding::Latest),
        ("bindingType='deployment'", Binding::Deployment),
    ] {
        for tag in ["versionTag='v1'", "versionTag=''"] {
            let link = format!("<zeebe:linkedResource resourceId='r' resourceType='RPA' {binding} {tag}/>");
            let xml = model("", &format!("<zeebe:linkedResources>{link}</zeebe:linkedResources>"), "true");
            let file = read_bpmn("p.bpmn", xml.as_bytes()).unwrap();
            assert_eq!(file.processes[0].find("t").unwrap().linked_resources[0].binding, expected);
            for other in [
                "calledElement processId='a'",
                "calledDecision decisionId='a' resultVariable='b'",
                "formDefinition formId='a'",
            ] {
                check(
                    &model("", &format!("<zeebe:{other} {binding} {tag}/>"), "true"),
                    "may only be used if",
                );
            }
        }
    }
}

#[test]
fn extensions_of_tools_get_no_warning() {
    assert!(
        warnings(&model("zeebe:modelerTemplate='a' other:color='red'", "<other:note size='1'/>", "true"))
            .is_empty()
    );
    assert!(warnings(&input("source='=1' other:note='a' modelerConfigurationName='b'")).is_empty());
}

#[test]
fn references_to_secrets_are_rejected_unless_a_job_receives_them() {
    let only_inputs = "is supported only in the input mappings of an element with a task definition";
    for source in ["=camunda.secrets.A", "=\"Bearer \" + camunda . secrets.`A-B`"] {
        let xml = input(&format!("source='{source}'"));
        check(&xml, "");
        check(&xml.replace("zeebe:input", "zeebe:output"), only_inputs);
        let user_task = xml.replace("serviceTask", "userTask");
        check(&user_task.replace(r#"<zeebe:taskDefinition type="x"/>"#, "<zeebe:userTask/>"), only_inputs);
    }
    check(&model("", "", "camunda.secrets.A = 1"), only_inputs);
    check(&input("source='=\"camunda.secrets.A\"'"), "Remove the quotes");
    for source in ["=camunda.secrets", "=camunda.secrets.A.B", "=camunda.secrets.`../A`"] {
        check(&input(&format!("source='{source}'")), "must end with the name of one secret");
    }
    for source in ["{{secrets.A}}", "=secrets.A", "=order.camunda.secrets", "=camunda.vars.env.secrets"] {
        check(&input(&format!("source='{source}'")), "");
    }
}

#[test]
fn inputs_without_a_source_have_none() {
    for attributes in ["", "source=''"] {
        let definitions = read_bpmn("p.bpmn", input(attributes).as_bytes()).expect("it is valid");
        let task =
            definitions.processes[0].elements.iter().find(|element| &*element.id == "t").expect("it exists");
        assert!(task.inputs[0].source.is_none());
    }
    let output = "<zeebe:ioMapping><zeebe:output target='a'/></zeebe:ioMapping>";
    check(&model("", output, "true"), "Expected expression but not found");
}

#[test]
fn headers_of_task_listeners_are_rejected() {
    let user_task = |inside: &str| {
        let listener =
            format!("<zeebe:taskListener eventType='creating' type='x'>{inside}</zeebe:taskListener>");
        model("", &format!("<zeebe:taskListeners>{listener}</zeebe:taskListeners>"), "true")
            .replace("serviceTask", "userTask")
            .replace(r#"<zeebe:taskDefinition type="x"/>"#, "<zeebe:userTask/>")
    };
    check(&user_task(""), "");
    let headers = "<zeebe:taskHeaders><zeebe:header key='a' value='b'/></zeebe:taskHeaders>";
    check(&user_task(headers), "A task listener cannot have headers");
}
