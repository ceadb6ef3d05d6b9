//! Findings in SARIF 2.1.0, which code hosts and editors show next to the source.

use serde_json::{Value, json};

use super::{Finding, Rule};

/// The SARIF log of one run. `version` is that of Tidemill.
pub fn sarif(findings: &[Finding], version: &str) -> Value {
    let rule = |rule: Rule| {
        let (description, configuration) =
            (json!({"text": rule.description()}), json!({"level": rule.level()}));
        json!({"id": rule.name(), "shortDescription": description, "defaultConfiguration": configuration})
    };
    let result = |finding: &Finding| {
        let place =
            json!({"artifactLocation": {"uri": uri(&finding.file)}, "region": {"startLine": finding.line}});
        let mut location = json!({"physicalLocation": place});
        if !finding.element_id.is_empty() {
            location["logicalLocations"] = json!([{"name": finding.element_id, "kind": "element"}]);
        }
        json!({
            "ruleId": finding.rule.name(), "ruleIndex": finding.rule as usize, "level": finding.rule.level(),
            "message": {"text": finding.text()}, "locations": [location],
        })
    };
    let driver = json!({"name": "tidemill check", "version": version, "rules": Rule::all().map(rule).collect::<Value>()});
    json!({
        "$schema": "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json",
        "version": "2.1.0",
        "runs": [{"tool": {"driver": driver}, "results": findings.iter().map(result).collect::<Value>()}],
    })
}

fn uri(path: &str) -> String {
    let encode = |byte: u8| match byte {
        b'/' | b'.' | b'-' | b'_' | b'~' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    let scheme = if path.starts_with('/') { "file://" } else { "" };
    format!("{scheme}{}", path.trim_start_matches("./").bytes().map(encode).collect::<String>())
}
