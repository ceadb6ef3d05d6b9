//! Small models, with the result of deploying them to Zeebe.

use tidemill_model::{read_bpmn, render};

const JOB: &str = "<extensionElements><zeebe:taskDefinition type=\"x\"/></extensionElements>";

/// A model with the content of an executable process, which has a start event `s`, and with further elements behind
/// that process.
fn model(content: &str, after: &str) -> String {
    format!(
        "<definitions xmlns=\"http://www.omg.org/spec/BPMN/20100524/MODEL\" \
         xmlns:zeebe=\"http://camunda.org/schema/zeebe/1.0\" id=\"d\" targetNamespace=\"t\">\
         <process id=\"p\" isExecutable=\"true\"><startEvent \
             id=\"s\"/>{content}</process>{after}</definitions>"
    )
}

fn flow(id: &str, source: &str, target: &str) -> String {
    format!("<sequenceFlow id=\"{id}\" sourceRef=\"{source}\" targetRef=\"{target}\"/>")
}

/// Expects that the model is accepted (`""`) or rejected with a message that contains `reason`.
fn check(content: &str, after: &str, reason: &str) {
    let xml = model(content, after);
    let answer = match read_bpmn("p.bpmn", xml.as_bytes()) {
        Ok(_) => String::new(),
        Err(violations) => render("p.bpmn", &violations),
    };
    let fits = if reason.is_empty() { answer.is_empty() } else { answer.contains(reason) };
    assert!(fits, "expected {reason:?} but found {answer:?} for\n{content}");
}

fn check_timer(form: &str, text: &str, reason: &str) {
    let timer = format!("<timerEventDefinition><{form}>{text}</{form}></timerEventDefinition>");
    let event = format!("<intermediateCatchEvent id=\"c\">{timer}</intermediateCatchEvent>");
    check(&(event + &flow("f", "s", "c")), "", reason);
}

fn check_job(extensions: &str, reason: &str) {
    let job = JOB.replace("</extensionElements>", &format!("{extensions}</extensionElements>"));
    check(&format!("<serviceTask id=\"t\">{job}</serviceTask>{}", flow("f", "s", "t")), "", reason);
}

#[test]
fn a_flow_stays_in_its_scope() {
    let around = |inner: String| {
        let sub_process =
            format!("<subProcess id=\"a\"><startEvent id=\"b\"/><task id=\"c\"/>{inner}</subProcess>");
        sub_process + &flow("f", "s", "a")
    };
    check(&around(flow("g", "b", "c")), "", "");
    for (source, target) in [("b", "a"), ("s", "c")] {
        check(
            &around(flow("g", source, target)),
            "",
            "Must connect elements of the same process or sub-process",
        );
    }
    let timer = "<timerEventDefinition><timeDuration>PT1S</timeDuration></timerEventDefinition>";
    let event = format!("<boundaryEvent id=\"t\" attachedToRef=\"c\">{timer}</boundaryEvent>");
    check(&(around(flow("g", "b", "c")) + &event + &flow("h", "t", "a")), "", "as its activity");
}

#[test]
fn static_timers_are_parsed() {
    check_timer("timeDuration", "PT1S", "");
    check_timer("timeDuration", "P1Y2M3W4DT5H6M7.8S", "");
    check_timer("timeDuration", "pt1s", "Invalid timer duration expression (Invalid duration format 'pt1s'");
    check_timer("timeDuration", "10", "to be one of '[DURATION, PERIOD, STRING]', but was 'NUMBER'");
    check_timer("timeDuration", "=wait", "");
    check_timer("timeDate", "2030-01-01T00:00:00+01:00[Europe/Berlin]", "");
    check_timer("timeDate", "2030-01-01T00:00:00+01:00[Foo/Bar]", "Invalid timer date expression");
    check_timer("timeDate", "2030-01-01T00:00:00", "Invalid timer date expression");
    check_timer("timeCycle", "R3/PT1S", "must have either a time duration or a time date");
}

#[test]
fn doubled_equality_signs_are_reported() {
    let pointed =
        "failed to parse expression '= a': Expected an expression, but the '=' in front of it is doubled";
    check_timer("timeDuration", "== a", pointed);
    check_job("<zeebe:ioMapping><zeebe:output source=\"== a\" target=\"b\"/></zeebe:ioMapping>", pointed);
    let condition = |text: &str| {
        format!(
            "<exclusiveGateway id=\"g\" default=\"e\"><outgoing>c</outgoing><outgoing>e</outgoing></exclusiveGateway>\
             <sequenceFlow id=\"c\" sourceRef=\"g\" targetRef=\"x\"><conditionExpression>{text}</conditionExpression>\
             </sequenceFlow>{}{}<task id=\"x\"/>",
            flow("e", "g", "x"),
            flow("f", "s", "g")
        )
    };
    check(&condition("== a"), "", pointed);
    check(&condition("=a == 1"), "", "found \"== 1\" (a single '=' compares)");
    check(&condition("=b and != 1"), "", "Expected something to compare on the left of '!=' at 1:7");
    check(&condition("=a in (= 1, 2)"), "", "");
}

#[test]
fn mappings_have_source_and_path() {
    let mapping =
        |attributes: &str| format!("<zeebe:ioMapping><zeebe:input {attributes}/></zeebe:ioMapping>");
    check_job(&mapping("source=\"=a\" target=\"a.null\""), "");
    check_job(&mapping("source=\"abc\" target=\"b\""), "");
    check_job(&mapping("target=\"b\""), "");
    check_job(&mapping("source=\"=a\" target=\"null\""), "is one of the reserved words");
    check_job(&mapping("source=\"=a\" target=\"a-b\""), "doesn't match the pattern");
    check_job(&mapping("source=\"=a &amp;\" target=\"b\""), "failed to parse expression 'a &'");
    check_job(&mapping("source=\"=a\" target=\"b\"").repeat(2), "at most one 'zeebe:ioMapping'");
}

#[test]
fn headers_are_unique() {
    let headers = |items: &str| format!("<zeebe:taskHeaders>{items}</zeebe:taskHeaders>");
    check_job(&headers("<zeebe:header key=\"a\" value=\"b\"/>"), "");
    check_job(&headers(&"<zeebe:header key=\"a\" value=\"b\"/>".repeat(2)), "duplicate entries for key 'a'");
}

#[test]
fn straight_through_loops_are_rejected() {
    let two = "<task id=\"a\"/><task id=\"b\"/>".to_string() + &flow("f", "s", "a") + &flow("ab", "a", "b");
    check(&(two.clone() + &flow("ba", "b", "a")), "", "straight-through processing loop: a > b > a\n");
    check(&two, "", "");
    let one = "<task id=\"a\"/>".to_string() + &flow("f", "s", "a") + &flow("aa", "a", "a");
    check(
        &one,
        "",
        "`p.bpmn`: - Process: p\n    - ERROR: Processes are not allowed to contain a straight-through \
          processing loop: a > a\n",
    );
    let job =
        format!("<serviceTask id=\"a\">{JOB}</serviceTask>{}{}", flow("f", "s", "a"), flow("aa", "a", "a"));
    check(&job, "", "");
}

/// An endless recursion is rejected. A recursion that can end or has a wait state is valid.
#[test]
fn endless_recursions_are_rejected() {
    const CHOICE: &str = "<conditionExpression>=n > 0</conditionExpression>";
    let call = |id: &str, process: &str| {
        let called = format!("<zeebe:calledElement processId=\"{process}\"/>");
        format!("<callActivity id=\"{id}\"><extensionElements>{called}</extensionElements></callActivity>")
    };
    let other = |content: &str| {
        format!("<process id=\"q\" isExecutable=\"true\"><startEvent id=\"t\"/>{content}</process>")
    };
    let told = |path: &str| format!("straight-through processing loop: {path}\n");
    let own = |between: &str, path: &[&str]| {
        let flows: String = path.windows(2).map(|pair| flow(&pair.concat(), pair[0], pair[1])).collect();
        call("c", "p") + between + &flows
    };
    check(&own("", &["s", "c"]), "", &told("c > s > c"));
    check(&own("<task id=\"a\"/>", &["s", "a", "c"]), "", &told("c > s > c"));
    check(&own("<exclusiveGateway id=\"g\"/>", &["s", "g", "c"]), "", &told("c > s > c"));
    let constant = own("", &["s", "c"]).replace("\"p\"", "\"=&quot;p&quot;\"");
    check(&constant, "", &told("c > s > c"));
    let fork = "<parallelGateway id=\"g\"/><userTask id=\"u\"/>".to_owned() + &flow("gu", "g", "u");
    check(&own(&fork, &["s", "g", "c"]), "", &told("c > s > c"));
    let inside = format!(
        "<subProcess id=\"i\"><startEvent id=\"is\"/>{}{}</subProcess>",
        call("c", "p"),
        flow("ic", "is", "c")
    );
    check(&(inside + &flow("si", "s", "i")), "", &told("c > s > c"));
    // Through another process that calls back or completes at once.
    let to_other = call("c", "q") + &flow("sc", "s", "c");
    check(&to_other, &other(&(call("x", "p") + &flow("tx", "t", "x"))), &told("c > t > x > s > c"));
    let both = call("c", "q") + &call("e", "p") + &flow("sc", "s", "c") + &flow("ce", "c", "e");
    check(&both, &other(""), &told("e > s > e"));
    // With a wait state, a condition, or a collection that may be empty.
    check(&own("<userTask id=\"u\"/>", &["s", "u", "c"]), "", "");
    check(&both, &other(&("<userTask id=\"u\"/>".to_owned() + &flow("tu", "t", "u"))), "");
    let choice =
        "<exclusiveGateway id=\"g\" default=\"ge\"/><endEvent id=\"e\"/>".to_owned() + &flow("ge", "g", "e");
    let chosen = flow("gc", "g", "c").replace("/>", &format!(">{CHOICE}</sequenceFlow>"));
    check(&(own(&choice, &["s", "g"]) + &chosen), "", "");
    let each = "<multiInstanceLoopCharacteristics><extensionElements><zeebe:loopCharacteristics \
                inputCollection=\"=children\"/></extensionElements></multiInstanceLoopCharacteristics></callActivity>";
    check(&own("", &["s", "c"]).replace("</callActivity>", each), "", "");
    check(&to_other, &other(""), "");
}

#[test]
fn structure_follows_the_schema() {
    check("<endEvent id=\"s\"/>", "", "cvc-id.2: There are multiple occurrences of ID value 's'.");
    check("<endEvent id=\"1\"/>", "", "is not a valid value for 'NCName'");
    check(
        "<endEvent id=\"e\" colour=\"red\"/>",
        "",
        "cvc-complex-type.3.2.2: Attribute 'colour' is not allowed",
    );
    check("<endEvent id=\"e\" zeebe:colour=\"red\"/>", "", "");
    check(&flow("f", "s", "nowhere"), "", "cvc-id.1: There is no ID/IDREF binding for IDREF 'nowhere'.");
    check(
        "<sequenceFlow id=\"f\" sourceRef=\"s\"/>",
        "",
        "cvc-complex-type.4: Attribute 'targetRef' must appear",
    );
    check(
        "<laneSet id=\"l\"/>",
        "",
        "cvc-complex-type.2.4.a: Invalid content was found starting with element \
         '{\"http://www.omg.org/spec/BPMN/20100524/MODEL\":laneSet}'",
    );
    check("stray", "", "cvc-complex-type.2.3");
    check("<endEvent/>", "", "Element id must be present and not empty.");
    check("<complexGateway id=\"g\"/>", "", "Elements of type 'ComplexGateway' are currently not supported");
}

fn check_broken(text: &str, expected: &str) {
    let violations = read_bpmn("p.bpmn", text.as_bytes()).expect_err(text);
    assert_eq!(violations[0].message, expected, "{text}");
}

#[test]
fn xml_errors_have_a_line() {
    let fatal = |line: u32, message: &str| format!("Fatal Error: URI=null Line={line}: {message}");
    let head = "<definitions xmlns=\"http://www.omg.org/spec/BPMN/20100524/MODEL\" targetNamespace=\"t\">";
    let unfinished = "XML document structures must start and end within the same entity.";
    check_broken(
        &format!("{head}\n<process id='p'>\n</definitions>"),
        &fatal(3, "The element type \"process\" must be terminated by the matching end-tag \"</process>\"."),
    );
    check_broken("", &fatal(1, "Premature end of file."));
    check_broken(&format!("{head}\n<process id='p'>\n"), &fatal(3, unfinished));
    check_broken(&format!("{head}\n<process id='p"), &fatal(2, unfinished));
    check_broken(
        &format!("{head}<error id='e' name='a &b'/></definitions>"),
        &fatal(1, "The reference to entity \"b\" must end with the ';' delimiter."),
    );
    // A schema violation in front of the syntax error is reported first.
    check_broken(
        &format!("{head}\n<error id='1'/>\n<process id='p'>"),
        "Error: URI=null Line=2: cvc-datatype-valid.1.2.1: '1' is not a valid value for 'NCName'.",
    );
}

#[test]
fn a_root_element_with_an_empty_or_non_ascii_name_is_rejected() {
    for xml in [r#"< id="a">"#, "<élément/>", "<流程/>"] {
        let Err(violations) = tidemill_model::read_bpmn("root.bpmn", xml.as_bytes()) else {
            panic!("{xml} was accepted");
        };
        assert!(tidemill_model::render("root.bpmn", &violations).contains("cvc-elt.1.a"), "{xml}");
    }
}
