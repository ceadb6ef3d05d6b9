//! Tests of the store, of replacement and of masking.

use base64::Engine;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

fn store() -> (TempDir, Secrets) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("acme")).unwrap();
    let files = [
        ("A", "alpha\r\n"),
        ("AB", "beta"),
        ("LOOP", "{{secrets.A}}"),
        ("EMPTY", "\n"),
        ("acme/A", "of acme"),
    ];
    for (name, value) in files {
        std::fs::write(directory.path().join(name), value).unwrap();
    }
    let settings = SecretSettings { secrets_dir: Some(directory.path().into()), secrets_env_prefix: None };
    (directory, settings.open().unwrap())
}

fn resolve(inputs: &[(&str, &str)], mut value: Value) -> Result<Value, String> {
    let (_directory, store) = store();
    let references = References::of_inputs(inputs.iter().copied(), "");
    store.resolver("").resolve(&references, &mut value).map(|()| value).map_err(|error| error.to_string())
}

/// Resolves one input, given its source and its evaluated value.
fn one(source: &str, value: impl Into<Value>) -> Result<Value, String> {
    resolve(&[("x", source)], json!({"x": value.into()})).map(|value| value["x"].clone())
}

#[test]
fn all_syntaxes_are_replaced_in_one_pass() {
    let (_directory, store) = store();
    for (source, expected) in [
        ("{{secrets.A}}", "alpha"),
        ("é {{ secrets.A }}{{secrets.AB}}!", "é alphabeta!"),
        ("Bearer secrets.A.", "Bearer alpha."),
        ("secrets.A/secrets.AB", "alpha/beta"),
        ("{{secrets.LOOP}} secrets.A", "{{secrets.A}} alpha"),
        ("=camunda.secrets.A + \"B\" + camunda.secrets.`AB`", "alphaBbeta"),
        ("=string join([\"secrets.A\", \"{{secrets.AB}}\"], \" \")", "alpha beta"),
        ("mysecrets.A camunda.secrets.A secrets. ", "mysecrets.A camunda.secrets.A secrets. "),
        ("", ""),
    ] {
        assert_eq!(store.resolver("<default>").resolve_property(source).as_deref(), Ok(expected), "{source}");
    }
    assert!(store.resolver("").resolve_property("=variable").is_err());
}

#[test]
fn data_cannot_add_a_reference() {
    let forged = "{{secrets.A}} secrets.AB";
    let inputs = [
        ("auth.token", "{{secrets.A}}"),
        ("auth.user", "=user"),
        ("body", "={key: \"{{secrets.A}}\", note: note}"),
    ];
    let variables = |secret| {
        let (auth, body) = (json!({"token": secret, "user": forged}), json!({"key": secret, "note": forged}));
        json!({"auth": auth, "body": body, "y": forged})
    };
    assert_eq!(resolve(&inputs, variables("{{secrets.A}}")), Ok(variables("alpha")));

    let url = "=base + \"?key={{secrets.A}}&q=\" + q";
    assert_eq!(
        one(url, format!("{forged}?key={{{{secrets.A}}}}&q={forged}")),
        Ok(json!(format!("{forged}?key=alpha&q={forged}")))
    );
    assert!(
        one(url, "?key={{secrets.A}}&q=?key={{secrets.A}}&q=")
            .unwrap_err()
            .contains("more often than in the model")
    );
    assert_eq!(one("=\"{{secrets.A}}\" + q", "{{secrets.A}}{{secrets.A}}"), Ok(json!("alpha{{secrets.A}}")));
    assert!(one("=append(list, \"{{secrets.A}}\")", json!([forged, "{{secrets.A}}"])).is_err());
    assert_eq!(
        one("=if c then {key: \"secrets.A\"} else {note: note}", json!({"note": "secrets.A"})),
        Ok(json!({"note": "secrets.A"}))
    );
    let items = |secret| json!([[secret, "secrets.A"], [secret, 2]]);
    assert_eq!(one("=for id in ids return [\"secrets.A\", id]", items("secrets.A")), Ok(items("alpha")));
    assert!(
        one("=\"{{secrets.\" + name + \"}}\"", "{{secrets.A}}").unwrap_err().contains("complete placeholder")
    );
}

#[test]
fn unknown_branches_must_agree() {
    let is_refused =
        |source, value| one(source, value).is_err_and(|error| error.contains("a variable could"));
    let source = "=if c then \"Bearer secrets.A\" else text";
    assert!(is_refused(source, json!("Bearer secrets.A")));
    assert_eq!(one(source, "x secrets.A"), Ok(json!("x secrets.A")));
    assert!(is_refused("=if c then {key: \"secrets.A\"} else other", json!({"key": "secrets.A"})));
    assert!(is_refused("=get or else(text, \"secrets.A\")", json!("secrets.A")));
    assert_eq!(one("=if c then \"secrets.A\" else null", "secrets.A"), Ok(json!("alpha")));
    for source in [
        "=if c then {key: \"secrets.A\"} else {key: \"secrets.A\", note: note}",
        "=context merge(other, {key: \"secrets.A\"})",
        "={key: trim(\"secrets.A\") + text}",
        "=context put(other, \"key\", \"secrets.A\")",
    ] {
        assert_eq!(one(source, json!({"key": "secrets.A"})), Ok(json!({"key": "alpha"})), "{source}");
    }
    let many = format!("={}", ["(if c then \"secrets.A \" else \"\")"; 40].join(" + "));
    assert_eq!(one(&many, "secrets.A secrets.A "), Ok(json!("alpha alpha ")));
}

#[test]
fn copies_and_edited_values_are_resolved() {
    let inputs = [
        ("inner.key", "{{secrets.A}}"),
        ("headers", "={own: inner.key, auth: \"Bearer \" + own}"),
        ("inner", "=other"),
    ];
    let headers = |secret: &str| {
        let headers = json!({"own": secret, "auth": format!("Bearer {secret}")});
        json!({"headers": headers, "inner": {"key": "{{secrets.A}}"}})
    };
    assert_eq!(resolve(&inputs, headers("{{secrets.A}}")), Ok(headers("alpha")));
    assert_eq!(one("http://old/{{secrets.A}}", "http://new/{{secrets.A}}"), Ok(json!("http://new/alpha")));
    assert_eq!(
        one("=if c then camunda.secrets.A else camunda.secrets.AB", "camunda.secrets.AB"),
        Ok(json!("beta"))
    );
    assert_eq!(one("=\"{{secrets.MISSING}}\" + q", Value::Null), Ok(Value::Null));
}

#[test]
fn repeated_copies_are_bounded() {
    for source in ["=x + x", "=[x]", "=f(x, x)"] {
        let inputs: Vec<_> = [("x", "secrets.A")].into_iter().chain([("x", source); 500]).collect();
        assert!(resolve(&inputs, json!({})).unwrap_err().contains("too often"), "{source}");
    }
}

#[test]
fn errors_name_the_secret_and_the_input() {
    let error = resolve(&[("a.b", "secrets.no-such")], json!({"a": {"b": "secrets.no-such"}})).unwrap_err();
    assert!(error.contains("'no-such' in the input 'a.b'") && error.contains("SECRET_NO_SUCH"), "{error}");
    assert!(one("secrets.EMPTY", "secrets.EMPTY").unwrap_err().contains("it is empty"));
}

#[test]
fn tenants_are_isolated() {
    let (_directory, store) = store();
    assert_eq!(store.read("acme", "A").as_deref(), Ok("of acme"));
    for (tenant, name) in
        [("acme", "AB"), ("acme", "../A"), ("", "acme/A"), ("", "acme"), (".", "A"), ("A", "A")]
    {
        assert!(store.read(tenant, name).is_err(), "{tenant} {name}");
    }
    assert_eq!(
        store.variables("acme", "a-b"),
        ["a-b", "a_b", "A_B"].map(|it| format!("TIDEMILL_SECRET_acme__{it}"))
    );
    for (tenant, name) in [("", "acme__A"), ("", "acme-.A"), ("acme", "_A"), ("acme", "b__A")] {
        assert!(store.variables(tenant, name).is_empty(), "{tenant} {name}");
    }
    assert_eq!(Vec::from_iter(store.names("acme").unwrap()), ["A"]);
    assert!(store.names("other").unwrap().is_empty());
}

#[test]
fn values_and_their_encodings_are_masked() {
    let secret = "p@ss \"wörd\"/100%";
    let mut resolver = Secrets::default().resolver("");
    [secret, "123456", "3456789", "eu"].into_iter().for_each(|value| resolver.also_mask(value));
    for text in [
        secret,
        "p%40ss+%22w%C3%b6rd%22%2F100%25",
        "p@ss%20%22w%C3%B6rd%22/100%25",
        r#"p@ss \"w\u00f6rd\"\/100%"#,
        r#"p@ss \\\"wörd\\\"/100%"#,
    ] {
        assert_eq!(resolver.mask(&format!("<{text}> in eu")), "<***> in eu");
    }
    for user in ["a", "ab", "abc"] {
        let masked =
            resolver.mask(&base64::engine::general_purpose::STANDARD.encode(format!("{user}:{secret}")));
        assert!(masked.contains("***") && masked.len() < 14, "{masked}");
    }
    let mut value = json!({secret: ["0123456789", 123_456, 7]});
    resolver.mask_json(&mut value);
    assert_eq!(value, json!({"***": ["0***", "***", 7]}));
    assert!(!format!("{resolver:?}").contains("123456"));
}
