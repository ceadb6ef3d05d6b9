//! Refuses cross-site requests. Any page open in a browser could otherwise reach a broker on the same machine or network.
//! Other clients are not checked.
//!
//! - CSRF: only the broker's own page may make changes, and only with JSON or an upload.
//! - DNS rebinding: a site can point its own name at the broker and become same-origin, so browsers must use a known name.
//!   No list of names is needed with TLS, where the browser verifies the name, or with authentication, because cookies
//!   are bound to a name.

use axum::body::Body;
use http::header::{ACCEPT_LANGUAGE, CONTENT_TYPE, HOST, HeaderMap, ORIGIN};
use http::{Method, Request};

use super::forwarded::OriginalHost;
use super::own_names::{OwnNames, without_port};

/// Routes that accept uploads from the console.
const UPLOADS: [&str; 3] = ["/v2/deployments", "/v2/documents", "/v2/documents/batch"];

/// The reason for refusing a request from another site's page.
pub(super) fn violation(names: &OwnNames, request: &Request<Body>) -> Option<String> {
    let headers = request.headers();
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let original = request.extensions().get::<OriginalHost>().map(|host| host.0.as_str());
    let unknown = std::iter::once(host).chain(original).find(|host| !names.has(host));
    if let Some(unknown) = unknown.filter(|_| is_from_browser(headers)) {
        let shown: String = without_port(unknown).chars().take(100).collect();
        return Some(format!(
            "The host name '{shown}' is not allowed. To allow it, start the broker with --console-host {shown}"
        ));
    }
    if [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method()) {
        return None;
    }
    if !is_same_site(headers, names, host, original) {
        let detail = "Cross-site requests are not allowed to make changes. If the console is behind a proxy, start the \
                      broker with --console-host and the host name from the console's URL";
        return Some(detail.to_owned());
    }
    let is_wrong = headers.contains_key(ORIGIN) && !is_sent_by_script(request.uri().path(), headers);
    is_wrong
        .then(|| "Browser requests that make changes must use the content type application/json".to_owned())
}

/// Browsers always send a language, and pages cannot prevent it. Node's client does too, but with a header that pages cannot
/// set.
fn is_from_browser(headers: &HeaderMap) -> bool {
    let has = |name: &str| headers.contains_key(name);
    has("sec-fetch-site")
        || headers.contains_key(ORIGIN)
        || (headers.contains_key(ACCEPT_LANGUAGE) && !has("sec-fetch-mode"))
}

/// Browsers send `Sec-Fetch-Site` only to HTTPS and to localhost. Otherwise `Origin` is compared with the address of the
/// console: `host`, the `original` host that a trusted proxy reports, or a configured name.
fn is_same_site(headers: &HeaderMap, names: &OwnNames, host: &str, original: Option<&str>) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    let Some(origin) = headers.get(ORIGIN) else { return true };
    let Some((_, page)) = origin.to_str().ok().and_then(|origin| origin.split_once("://")) else {
        return false;
    };
    // If the browser has used the page's name with another port, no proxy explains the difference.
    let is_other_port =
        host != without_port(host) && without_port(host).eq_ignore_ascii_case(without_port(page));
    page == host || Some(page) == original || (names.is_configured(page) && !is_other_port)
}

/// Whether a form without a script could not have sent this body.
fn is_sent_by_script(path: &str, headers: &HeaderMap) -> bool {
    let Some(kind) = headers.get(CONTENT_TYPE) else { return true };
    let kind =
        kind.to_str().unwrap_or_default().split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind == "application/json"
        || kind.ends_with("+json")
        || (kind == "multipart/form-data" && UPLOADS.contains(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Headers<'a> = &'a [(&'static str, &'a str)];

    fn request(method: &str, path: &str, headers: Headers<'_>) -> Request<Body> {
        let request = Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.body(Body::empty()).expect("it is a request")
    }

    #[test]
    fn only_same_site_pages_may_make_changes() {
        let check = |headers: Headers<'_>, expected: bool| {
            let violation =
                violation(&OwnNames::any(&[]), &request("POST", "/v2/process-instances", headers));
            assert_eq!(violation.is_none(), expected, "{headers:?}: {violation:?}");
        };
        let host = ("host", "127.0.0.1:9600");
        check(&[host], true);
        check(&[host, ("origin", "http://127.0.0.1:9600")], true);
        check(&[host, ("origin", "http://127.0.0.1:3000")], false);
        check(&[host, ("origin", "null")], false);
        check(&[("origin", "null")], false);
        check(&[host, ("sec-fetch-site", "cross-site")], false);
        check(&[host, ("sec-fetch-site", "same-site"), ("origin", "http://127.0.0.1:9600")], false);
        // Behind a proxy, the browser still reports the page's origin.
        check(&[host, ("sec-fetch-site", "same-origin"), ("origin", "https://flows.example")], true);
    }

    #[test]
    fn a_proxy_without_tls_may_replace_the_host() {
        let configured = ["flows.example".to_owned(), "port.example:8080".to_owned()];
        for names in [OwnNames::of_machine(&configured), OwnNames::any(&configured)] {
            for (host, origin, expected) in [
                ("127.0.0.1:9600", "http://flows.example", true),
                ("flows.example", "http://flows.example:8080", true),
                ("127.0.0.1:9600", "http://port.example:8080", true),
                ("127.0.0.1:9600", "http://port.example:3000", false),
                ("flows.example:9600", "http://flows.example:3000", false),
                ("127.0.0.1:9600", "http://other.flows.example", false),
                ("127.0.0.1:9600", "http://localhost:3000", false),
            ] {
                let request = request("POST", "/v2/process-instances", &[("host", host), ("origin", origin)]);
                assert_eq!(violation(&names, &request).is_none(), expected, "{origin} at {host}");
            }
        }
        let mut request = request("POST", "/", &[("host", "127.0.0.1:9600"), ("origin", "http://b.example")]);
        assert!(
            violation(&OwnNames::of_machine(&["*".to_owned()]), &request).is_some(),
            "a star names no page"
        );
        request.extensions_mut().insert(OriginalHost("b.example".to_owned()));
        assert_eq!(violation(&OwnNames::any(&[]), &request), None);
        assert!(
            violation(&OwnNames::of_machine(&[]), &request).is_some(),
            "the original host has to be known too"
        );
    }

    #[test]
    fn changes_from_browsers_require_json() {
        let check = |path: &str, kind: &str, expected: bool| {
            let own =
                [("host", "127.0.0.1:9600"), ("origin", "http://127.0.0.1:9600"), ("content-type", kind)];
            assert_eq!(
                violation(&OwnNames::any(&[]), &request("POST", path, &own)).is_none(),
                expected,
                "{path}: {kind}"
            );
            // Other clients are not checked.
            assert_eq!(violation(&OwnNames::any(&[]), &request("POST", path, &own[2..])), None);
        };
        check("/v2/process-instances", "application/json; charset=utf-8", true);
        check("/v2/process-instances", "text/plain", false);
        check("/v2/process-instances", "application/x-www-form-urlencoded", false);
        check("/v2/process-instances", "multipart/form-data; boundary=x", false);
        check("/v2/deployments", "multipart/form-data; boundary=x", true);
    }

    #[test]
    fn a_browser_uses_a_name_of_the_broker() {
        let names = OwnNames::of_machine(&["flows.example".to_owned()]);
        let violation = |headers: Headers<'_>| violation(&names, &request("GET", "/v2/topology", headers));
        assert_eq!(violation(&[("host", "flows.example"), ("accept-language", "de")]), None);
        let host = ("host", "evil.example:9600");
        assert!(
            violation(&[host, ("accept-language", "*")]).is_some(),
            "a page can change the language alone"
        );
        assert!(violation(&[host, ("accept-language", "de"), ("sec-fetch-site", "same-origin")]).is_some());
        // Services in containers have names that the broker cannot know.
        assert_eq!(violation(&[host]), None);
        assert_eq!(violation(&[host, ("accept-language", "*"), ("sec-fetch-mode", "cors")]), None, "Node");
    }
}
