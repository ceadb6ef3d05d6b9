//! Logins of browsers: what a cookie is good for, and for how long.

use serde_json::{Value, json};
use tidemill_gateway::Security;
use tidemill_identity::access::UserChange;
use tidemill_identity::{AccessFile, IdentitySettings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::common::{Setup, World};
use crate::guard::issuer::{Issuer, Signer};
use crate::guard::{Users, start};

/// A browser with the console open: it sends what browsers send, and keeps its cookie.
pub struct Browser {
    pub authority: String,
    pub cookie: String,
}

impl Browser {
    pub fn new(world: &World) -> Self {
        Self { authority: world.gateway.http_address().unwrap().to_string(), cookie: String::new() }
    }

    /// Head and body of an answer.
    pub async fn exchange(&self, method: &str, path: &str, host: &str, body: &Value) -> (String, String) {
        let mut stream = TcpStream::connect(&self.authority).await.unwrap();
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {host}\r\norigin: http://{host}\r\naccept-language: de\r\n\
             connection: close\r\ncookie: theme=dark; {}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            self.cookie,
            body.len()
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.to_owned(), body.to_owned())
    }

    /// Status, body and the cookie that is to be set.
    async fn send(
        &self,
        method: &str,
        path: &str,
        host: &str,
        body: &Value,
    ) -> (u16, String, Option<String>) {
        let (head, body) = self.exchange(method, path, host, body).await;
        let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")).map(str::to_owned);
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body, cookie)
    }

    pub async fn get(&self, path: &str) -> (u16, String) {
        let (status, body, _) = self.send("GET", path, &self.authority, &Value::Null).await;
        (status, body)
    }

    async fn log_in(&mut self, name: &str, password: &str) -> u16 {
        self.log_in_with(json!({"name": name, "password": password})).await
    }

    async fn log_in_with(&mut self, login: Value) -> u16 {
        let (status, _, cookie) = self.send("POST", "/console/session", &self.authority, &login).await;
        if let Some(cookie) = cookie {
            assert!(cookie.ends_with("; HttpOnly; SameSite=Strict; Path=/"), "{cookie}");
            cookie.split(';').next().unwrap().clone_into(&mut self.cookie);
        }
        status
    }
}

pub async fn session(browser: &Browser) -> Value {
    let (status, body) = browser.get("/console/session").await;
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).unwrap()
}

#[tokio::test]
async fn a_cookie_is_as_good_as_its_login() {
    let users = Users::new("cookies", &[("eye", "reader", "<default>"), ("ann", "admin", "*")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let mut browser = Browser::new(&world);
    assert_eq!(
        session(&browser).await,
        json!({"login": "basic", "hasProvider": false, "name": null, "groups": [], "permissions": []})
    );
    assert_eq!(browser.log_in("eye", "guess").await, 401);
    assert_eq!((browser.cookie.as_str(), browser.get("/v2/topology").await.0), ("", 401));

    assert_eq!(browser.log_in("eye", "secret").await, 204);
    let known = session(&browser).await;
    let permissions =
        json!(["process:read", "decision:read", "document:read", "topic:read", "system:read", "task:read"]);
    assert_eq!((&known["name"], &known["permissions"]), (&json!("eye"), &permissions));
    assert_eq!(browser.get("/v2/topology").await.0, 200);
    let start = json!({"processDefinitionId": "order"});
    let started = browser.send("POST", "/v2/process-instances", &browser.authority, &start).await;
    assert_eq!(started.0, 403, "a reader starts nothing: {}", started.1);

    // One letter of the key is another one.
    let at = browser.cookie.len() - 10;
    let other = if browser.cookie.as_bytes()[at] == b'A' { "B" } else { "A" };
    let mut forged = Browser { authority: browser.authority.clone(), cookie: browser.cookie.clone() };
    forged.cookie.replace_range(at..=at, other);
    assert_eq!(forged.get("/v2/topology").await.0, 401);

    let (status, _, cookie) = browser.send("POST", "/console/logout", &browser.authority, &Value::Null).await;
    assert!(status == 204 && cookie.is_some_and(|cookie| cookie.ends_with("Max-Age=0")));
    assert_eq!(browser.get("/v2/topology").await.0, 401, "the broker has forgotten it as well");
}

#[tokio::test]
async fn a_session_ends_with_the_password_that_began_it() {
    let users = Users::new("sessions", &[("ann", "admin", "*")]);
    let world = start(IdentitySettings::Basic { users: Some(users.0.clone()) });
    let mut browser = Browser::new(&world);
    assert_eq!(browser.log_in("ann", "secret").await, 204);
    let mut file = AccessFile::open(&users.0).unwrap();
    file.change("ann", &UserChange { password: Some("a new one".into()), roles: None, tenants: None })
        .unwrap();
    file.save().unwrap();
    while browser.get("/v2/topology").await.0 == 200 {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    // A page sends many requests at once, and none of them is a guess that makes its user wait.
    for _ in 0..20 {
        assert_eq!(browser.get("/v2/topology").await.0, 401);
    }
    assert_eq!(browser.log_in("ann", "a new one").await, 204);
    assert_eq!(browser.get("/v2/topology").await.0, 200);
}

#[tokio::test]
async fn a_token_begins_a_session_too() {
    let signer = Signer::new("one");
    let issuer = Issuer::start(vec![signer.public()]);
    let users = Users::new("token-sessions", &[("ann", "admin", "*")]);
    let world = start(IdentitySettings::Oidc { provider: issuer.settings(), users: Some(users.0.clone()) });
    let mut browser = Browser::new(&world);
    assert_eq!(session(&browser).await["login"], "oidc");
    assert_eq!(browser.log_in("ann", "secret").await, 401, "passwords are the provider's");
    let mut claims = issuer.claims();
    claims["sub"] = json!("ann");
    let token = signer.token(&claims);
    let token = token.trim_start_matches("Bearer ");
    assert_eq!(browser.log_in_with(json!({"token": format!("{token}x")})).await, 401);
    assert_eq!(browser.log_in_with(json!({"token": format!(" {token}\n")})).await, 204, "as it was copied");
    assert_eq!(session(&browser).await["name"], "ann");
    assert_eq!(browser.get("/v2/topology").await.0, 200);
}

#[tokio::test]
async fn a_page_with_a_foreign_name_reads_nothing() {
    let world = World::start(Setup { security: Security::default(), ..Setup::default() });
    let browser = Browser::new(&world);
    assert_eq!(session(&browser).await["login"], "none");
    assert!(session(&browser).await["permissions"].as_array().unwrap().len() > 10);
    for (host, expected) in
        [("localhost:1", 200), ("evil.example:9600", 403), ("127.0.0.1.evil.example", 403)]
    {
        let (status, body, _) = browser.send("GET", "/v2/topology", host, &Value::Null).await;
        assert_eq!(status, expected, "{host}: {body}");
        assert!(status == 200 || body.contains("--console-host"), "{body}");
    }
}
