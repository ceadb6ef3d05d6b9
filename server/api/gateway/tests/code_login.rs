//! Logins of browsers at an identity provider that the test is itself: the way there and back, what does not count, the
//! next tokens, and the end.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tidemill_core::time::Clock;
use tidemill_identity::replication::Replication;
use tidemill_identity::{Identity, IdentitySettings};

use crate::common::World;
use crate::guard::issuer::{Issuer, Signer};
use crate::guard::{Users, start, start_with};
use crate::memory_store::MemoryStore;
use crate::sessions::{Browser, session};

type Fields = HashMap<String, String>;

/// A broker, its provider, and a browser with the console open.
struct Setting {
    signer: Arc<Signer>,
    issuer: Issuer,
    browser: Browser,
    world: World,
    _users: Users,
}

impl Setting {
    fn new(name: &str) -> Self {
        let signer = Arc::new(Signer::new("one"));
        let issuer = Issuer::start(vec![signer.public()]);
        let users = Users::new(name, &[("ann", "admin", "*")]);
        let settings = IdentitySettings::Oidc { provider: issuer.settings(), users: Some(users.0.clone()) };
        let world = start(settings);
        let browser = Browser::new(&world);
        Self { signer, issuer, browser, world, _users: users }
    }

    /// Goes to the provider; gives what its address asks for.
    async fn leave(&mut self) -> Fields {
        let page = json!({"page": format!("http://{}/#/tasks?view=all", self.browser.authority)});
        let (head, body) = loop {
            let (head, body) =
                self.browser.exchange("POST", "/console/login", &self.browser.authority, &page).await;
            // The provider's document is read in the background.
            if !head.starts_with("HTTP/1.1 503") {
                break (head, body);
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        };
        assert!(head.starts_with("HTTP/1.1 200"), "{head}\n{body}");
        let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).expect("a cookie");
        assert!(cookie.ends_with("; HttpOnly; SameSite=Lax; Path=/; Max-Age=900"), "{cookie}");
        cookie.split(';').next().unwrap().clone_into(&mut self.browser.cookie);
        let answer: Value = serde_json::from_str(&body).unwrap();
        let address = answer["address"].as_str().unwrap();
        let query = address.strip_prefix(&format!("{}/login?theme=dark&", self.issuer.address));
        form_urlencoded::parse(query.expect(address).as_bytes()).into_owned().collect()
    }

    /// Comes back; gives where the browser is led then.
    async fn come_back(&mut self, query: &str) -> String {
        let path = format!("/console/callback?{query}");
        let (head, body) = self.browser.exchange("GET", &path, &self.browser.authority, &Value::Null).await;
        assert!(head.starts_with("HTTP/1.1 303") && body.is_empty(), "{head}\n{body}");
        let cookies: Vec<_> = head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")).collect();
        assert!(
            cookies[0].starts_with("tidemill-login") && cookies[0].ends_with("; Max-Age=0"),
            "{cookies:?}"
        );
        self.browser.cookie = cookies.get(1).map_or(String::new(), |cookie| {
            assert!(cookie.ends_with("; HttpOnly; SameSite=Strict; Path=/"), "{cookie}");
            cookie.split(';').next().unwrap().to_owned()
        });
        head.lines().find_map(|line| line.strip_prefix("location: ")).expect("a place").to_owned()
    }

    /// Both tokens, for who was asked with `asked`.
    fn tokens(&self, asked: &Fields) -> Value {
        let mut id = self.issuer.claims();
        id["aud"] = json!("tidemill");
        id["nonce"] = json!(asked["nonce"]);
        json!({"access_token": self.token(&self.issuer.claims()), "id_token": self.token(&id), "expires_in": "300"})
    }

    fn token(&self, claims: &Value) -> String {
        self.signer.token(claims).trim_start_matches("Bearer ").to_owned()
    }

    /// What the provider does with forms from now on.
    fn provider(&self, answer: impl FnMut(&str, Fields) -> (u16, Value) + Send + 'static) {
        *self.issuer.answer.lock().unwrap() = Box::new(answer);
    }
}

#[tokio::test]
async fn a_person_comes_back_from_the_provider_with_a_session() {
    let mut it = Setting::new("code");
    assert_eq!(session(&it.browser).await["hasProvider"], true);
    let asked = it.leave().await;
    let redirect = format!("http://{}/console/callback", it.browser.authority);
    for (name, expected) in [
        ("response_type", "code"),
        ("client_id", "tidemill"),
        ("scope", "openid"),
        ("redirect_uri", redirect.as_str()),
        ("code_challenge_method", "S256"),
        ("audience", "tidemill"),
    ] {
        assert_eq!(asked[name], expected, "{name}");
    }
    let (tokens, challenge) = (it.tokens(&asked), asked["code_challenge"].clone());
    let secret = tokens["access_token"].as_str().unwrap().to_owned();
    it.provider(move |path, form| {
        let shown = URL_SAFE_NO_PAD.encode(digest(&SHA256, form["code_verifier"].as_bytes()));
        let is_right = path == "/token"
            && form["grant_type"] == "authorization_code"
            && (form["code"].as_str(), form["client_id"].as_str()) == ("a b", "tidemill")
            && (&form["redirect_uri"], &shown) == (&redirect, &challenge);
        if is_right { (200, tokens.clone()) } else { (400, json!({"error": "invalid_grant"})) }
    });
    let place = it.come_back(&format!("state={}&session_state=x&code=a+b", asked["state"])).await;
    assert_eq!(place, "../#/tasks?view=all");
    let known = session(&it.browser).await;
    assert_eq!((&known["name"], &known["login"]), (&json!("ann"), &json!("oidc")));
    assert!(!known.to_string().contains(&secret) && !it.browser.cookie.contains(&secret[..20]));
    assert_eq!(it.browser.get("/v2/topology").await.0, 200);
}

#[tokio::test]
async fn what_the_browser_or_the_provider_makes_up_begins_no_session() {
    let mut it = Setting::new("forged");
    it.provider(|_, _| panic!("nothing is asked for without a state"));
    assert_eq!(it.come_back("state=x&code=y").await, "../?login=expired", "another browser began it");
    it.leave().await;
    assert_eq!(it.come_back("state=x&code=y").await, "../?login=expired#/tasks?view=all");
    let asked = it.leave().await;
    let denied = it.come_back(&format!("state={}&error=access_denied", asked["state"])).await;
    assert_eq!(denied, "../?login=denied#/tasks?view=all");

    let (good, nobodys) = (it.issuer.claims(), Signer::new("one"));
    let with = |name: &str, value: Value| {
        let mut claims = good.clone();
        claims[name] = value;
        claims
    };
    for (case, part, token) in [
        ("of another login", "id_token", Some(it.token(&with("nonce", json!("x"))))),
        ("without an ID token", "id_token", None),
        ("for another application", "id_token", Some(it.token(&with("azp", json!("other"))))),
        ("for another audience", "access_token", Some(it.token(&with("aud", json!("other"))))),
        ("of nobody", "access_token", Some(nobodys.token(&good)[7..].to_owned())),
    ] {
        let asked = it.leave().await;
        let mut tokens = it.tokens(&asked);
        tokens[part] = json!(token);
        it.provider(move |_, _| (200, tokens.clone()));
        let place = it.come_back(&format!("state={}&code=x", asked["state"])).await;
        assert_eq!(
            (place.as_str(), it.browser.cookie.as_str()),
            ("../?login=refused#/tasks?view=all", ""),
            "{case}"
        );
    }
    let asked = it.leave().await;
    it.provider(|_, _| (502, Value::Null));
    let place = it.come_back(&format!("state={}&code=x", asked["state"])).await;
    assert_eq!(place, "../?login=unavailable#/tasks?view=all");

    let foreign = json!({"page": "http://other.example/"});
    let (head, _) = it.browser.exchange("POST", "/console/login", &it.browser.authority, &foreign).await;
    assert!(head.starts_with("HTTP/1.1 400"), "{head}");
    drop(it.world);
}

#[tokio::test]
async fn tokens_are_renewed_while_somebody_looks_and_given_back_in_the_end() {
    let mut it = Setting::new("renewed");
    let asked = it.leave().await;
    let mut tokens = it.tokens(&asked);
    // Over at once: each request needs the next one.
    tokens["expires_in"] = json!(0);
    tokens["refresh_token"] = json!("0");
    let forms = Arc::new(Mutex::new(Vec::new()));
    let status = Arc::new(Mutex::new(200));
    let (seen, answered) = (forms.clone(), status.clone());
    it.provider(move |path, form| {
        let mut seen = seen.lock().unwrap();
        seen.push((path.to_owned(), form));
        let mut next = tokens.clone();
        next["refresh_token"] = json!((seen.len() - 1).to_string());
        match *answered.lock().unwrap() {
            200 => (200, next),
            status => (status, json!({"error": "invalid_grant"})),
        }
    });
    it.come_back(&format!("state={}&code=x", asked["state"])).await;
    for _ in 0..3 {
        assert_eq!(it.browser.get("/v2/topology").await.0, 200);
    }
    let shown = |at: usize, name: &str| forms.lock().unwrap()[at].1[name].clone();
    let used: Vec<String> = (1..4).map(|at| shown(at, "refresh_token")).collect();
    assert_eq!(used, ["0", "1", "2"], "each counts once");

    *status.lock().unwrap() = 503;
    assert_eq!(it.browser.get("/v2/topology").await.0, 200, "a provider that is away ends nothing");
    let (head, body) =
        it.browser.exchange("POST", "/console/logout", &it.browser.authority, &Value::Null).await;
    assert!(head.starts_with("HTTP/1.1 200") && head.contains("Max-Age=0"), "{head}");
    let page = format!("http%3A%2F%2F{}%2F", it.browser.authority.replace(':', "%3A"));
    let expected = format!("{}/logout?client_id=tidemill&post_logout_redirect_uri={page}", it.issuer.address);
    assert!(body.starts_with(&format!(r#"{{"address":"{expected}&id_token_hint=ey"#)), "{body}");
    let (path, form) = forms.lock().unwrap().last().cloned().unwrap();
    assert_eq!((path.as_str(), form["token"].as_str()), ("/revoke", "3"));
    assert_eq!(it.browser.get("/v2/topology").await.0, 401);
}

#[tokio::test]
async fn a_login_that_the_provider_has_ended_is_over() {
    let mut it = Setting::new("ended");
    let asked = it.leave().await;
    let mut tokens = it.tokens(&asked);
    tokens["expires_in"] = json!(0);
    tokens["refresh_token"] = json!("0");
    it.provider(move |_, form| match form["grant_type"].as_str() {
        "authorization_code" => (200, tokens.clone()),
        _ => (400, json!({"error": "invalid_grant", "error_description": "Session not active"})),
    });
    it.come_back(&format!("state={}&code=x", asked["state"])).await;
    assert!(!it.browser.cookie.is_empty());
    assert_eq!(it.browser.get("/v2/topology").await.0, 401);
}

#[tokio::test]
async fn two_brokers_never_use_the_same_refresh_token() {
    let (mut it, store) = (Setting::new("shared"), Arc::new(MemoryStore::default()));
    let copies = ["copy-0", "copy-1"].map(|name| Users::new(name, &[]));
    let worlds = copies.each_ref().map(|copy| {
        let settings = IdentitySettings::Oidc { provider: it.issuer.settings(), users: None };
        let replication = Replication { store: store.clone(), local_copy: copy.0.clone() };
        start_with(Identity::start_with(settings, Some(replication), Clock::system()).unwrap())
    });
    // This also waits until each broker knows the provider.
    it.browser = Browser::new(&worlds[1]);
    it.leave().await;
    let mut other = std::mem::replace(&mut it.browser, Browser::new(&worlds[0]));
    let asked = it.leave().await;
    let (mut tokens, issued) = (it.tokens(&asked), Arc::new(Mutex::new(0)));
    tokens["expires_in"] = json!(0);
    let count = issued.clone();
    it.provider(move |_, form| {
        let mut count = count.lock().unwrap();
        if form.get("refresh_token").is_some_and(|token| *token != count.to_string()) {
            return (400, json!({"error": "invalid_grant"}));
        }
        *count += 1;
        tokens["refresh_token"] = json!(count.to_string());
        (200, tokens.clone())
    });
    it.come_back(&format!("state={}&code=x", asked["state"])).await;
    let (port, value) =
        (other.authority.split_once(':').unwrap().1, it.browser.cookie.split_once('=').unwrap().1);
    other.cookie = format!("tidemill-session{port}={value}");
    for _ in 0..5 {
        let (first, second) = tokio::join!(it.browser.get("/v2/topology"), other.get("/v2/topology"));
        assert_eq!((first.0, second.0), (200, 200));
    }
    assert!(*issued.lock().unwrap() > 5, "the tokens were refreshed");
}
