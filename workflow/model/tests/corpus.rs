//! Compares the validation of a corpus of BPMN files with Zeebe's. The test is skipped if the corpus is missing beside
//! the repository.

use tidemill_model::{read_bpmn, render};

/// Files with another result than in Zeebe, and the reason.
const KNOWN_DIFFERENCES: &[(&str, &str)] = &[];

/// Files that Zeebe accepts, although they would not run as they are drawn.
const FAULTY: [&str; 3] = [
    // A start event has `zeebe:loopCharacteristics`.
    "gen-engine--ProcessDeploymentTest.shouldCreateDeploymentWithMessageStartEventIgnoreExtensionElements.bpmn",
    // The conditions of a gateway overlap.
    "zeebe-repo--escalationEvents_v_1.bpmn",
    "zeebe-repo--escalationEvents_v_2.bpmn",
];

#[test]
fn few_deployable_files_have_faults() {
    let Some(corpus) = tidemill_testkit::shared("conformance/bpmn/deployable") else { return };
    let mut faulty = Vec::new();
    for entry in std::fs::read_dir(corpus).unwrap().map(Result::unwrap) {
        let file = read_bpmn("it.bpmn", &std::fs::read(entry.path()).unwrap());
        if file.is_ok_and(|it| it.warnings.iter().any(|warning| warning.is_fault)) {
            faulty.push(entry.file_name().into_string().unwrap());
        }
    }
    faulty.sort();
    assert_eq!(faulty, FAULTY);
}

#[test]
fn a_missing_condition_is_a_fault_if_its_gateway_does_not_list_its_flows() {
    let has_fault = |attributes: &str| {
        let text = format!(
            r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="t">
            <process id="p" isExecutable="true"><startEvent id="s"/><exclusiveGateway id="g" {attributes}/>
            <endEvent id="a"/><endEvent id="b"/><sequenceFlow id="f" sourceRef="s" targetRef="g"/>
            <sequenceFlow id="fa" sourceRef="g" targetRef="a"/>
            <sequenceFlow id="fb" sourceRef="g" targetRef="b"><conditionExpression>=x</conditionExpression></sequenceFlow>
            </process></definitions>"#
        );
        read_bpmn("it.bpmn", text.as_bytes()).unwrap().warnings.iter().any(|warning| warning.is_fault)
    };
    assert_eq!(["", r#"default="fa""#].map(has_fault), [true, false]);
}

#[test]
fn files_are_accepted_or_rejected_like_in_zeebe() {
    let Some(corpus) = tidemill_testkit::shared("conformance/bpmn") else { return };
    let manifest = std::fs::read_to_string(corpus.join("manifest.tsv")).expect("the corpus has a manifest");
    let mut differences = Vec::new();
    let mut count = 0;
    for line in manifest.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let (file, expected) = (columns[0], columns[2]);
        let bytes = std::fs::read(corpus.join(file)).expect("the manifest lists files that exist");
        let name = file.rsplit("--").next().unwrap_or(file);
        let result = read_bpmn(name, &bytes);
        count += 1;
        if result.is_ok() != (expected == "accept") {
            let answer = result.map_or_else(|v| render(name, &v), |_| "accepted".into());
            differences.push((file, format!("expected {expected} of {file} ({}), but {answer}", columns[5])));
        }
    }
    let known = |file: &str| KNOWN_DIFFERENCES.iter().any(|(known, _)| *known == file);
    let unknown: Vec<&String> =
        differences.iter().filter(|(file, _)| !known(file)).map(|(_, text)| text).collect();
    let gone: Vec<_> =
        KNOWN_DIFFERENCES.iter().filter(|(k, _)| !differences.iter().any(|(f, _)| f == k)).collect();
    assert!(count > 0, "the manifest lists files");
    assert!(gone.is_empty(), "no longer different, remove from the list: {gone:?}");
    assert!(unknown.is_empty(), "{} of {count} verdicts differ:\n{}", unknown.len(), {
        let texts: Vec<&str> = unknown.iter().map(|text| text.as_str()).collect();
        texts.join("\n")
    });
}
