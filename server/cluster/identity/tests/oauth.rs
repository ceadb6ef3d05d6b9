//! The OAuth client against a provider on loopback that deviates from the RFCs.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_identity::oidc::{Endpoints, HttpClient, OAuthClient, OAuthError, Tokens};

use crate::issuer::Issuer;

/// Returns a confidential client of a provider that checks the credentials and sends this response.
fn client(status: u16, body: Value) -> OAuthClient {
    let issuer = Issuer::start(Vec::new());
    *issuer.answer.lock().unwrap() = Box::new(move |_, form| {
        assert_eq!((&*form["client_id"], &*form["client_secret"]), ("app", "a&b"));
        (status, body.clone())
    });
    let http = HttpClient::new(Default::default(), Duration::from_secs(30)).unwrap();
    let (_, document) = http.discover(&format!("{}/", issuer.address)).unwrap();
    OAuthClient::new(http, Endpoints::deserialize(document).unwrap(), "app", Some("a&b".to_owned()))
}

fn refresh(status: u16, body: Value) -> Result<Tokens, OAuthError> {
    client(status, body).refresh("old".to_owned())
}

#[test]
fn nonstandard_token_responses_are_accepted() {
    let lifetime_s = |expires_in: &Value| {
        let body = json!({"access_token": "t", "expires_in": expires_in, "scope": ["a"]});
        refresh(201, body).ok().map(|tokens| tokens.lifetime.as_secs())
    };
    for valid in [json!(3599), json!(3599.5), json!("3599")] {
        assert_eq!(lifetime_s(&valid), Some(3599), "{valid}");
    }
    assert_eq!(lifetime_s(&Value::Null), Some(60));
    assert_eq!(lifetime_s(&json!(u64::MAX)), Some(365 * 24 * 3600));
    for invalid in [json!(-1), json!(""), json!("soon"), json!("NaN"), json!([])] {
        assert_eq!(lifetime_s(&invalid), None, "{invalid}");
    }
}

#[test]
fn rejections_are_distinguished_from_outages() {
    let error = json!({"error": "invalid_grant", "error_description": "expired"});
    let rejected = refresh(400, error.clone());
    assert!(matches!(rejected, Err(OAuthError::Rejected(text)) if text.ends_with("invalid_grant: expired")));
    let invalid = refresh(200, json!({"access_token": "t", "expires_in": "secret"}));
    assert!(matches!(invalid, Err(OAuthError::Rejected(text)) if !text.contains("secret")));
    let oversized = json!({"access_token": "t".repeat(1 << 20)});
    for (status, body) in [(503, error), (429, json!("slow down")), (302, Value::Null), (200, oversized)] {
        assert!(matches!(refresh(status, body), Err(OAuthError::Unavailable(_))), "{status}");
    }
}

#[test]
fn revocation_works_without_tls_and_reports_failures() {
    client(200, Value::Null).revoke("old").unwrap();
    client(400, Value::Null).revoke("old").unwrap_err();
}
