//! A mock OpenID Connect provider on loopback. It serves a discovery document and a key set, and passes all other
//! requests to a handler that the test sets.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tidemill_core::time::Clock;
use tidemill_identity::oidc::OidcSettings;

/// A signing key of the provider.
pub struct Signer {
    id: String,
    pair: EcdsaKeyPair,
}

impl Signer {
    pub fn new(id: &str) -> Self {
        let random = SystemRandom::new();
        let method = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let document = EcdsaKeyPair::generate_pkcs8(method, &random).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(method, document.as_ref()).expect("a key");
        Self { id: id.to_owned(), pair }
    }

    pub fn public(&self) -> Value {
        let point = self.pair.public_key().as_ref();
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        json!({
            "kty": "EC", "crv": "P-256", "use": "sig", "alg": "ES256", "kid": self.id,
            "x": text(&point[1..33]), "y": text(&point[33..]),
        })
    }

    pub fn sign(&self, header: Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let message = format!("{}.{}", part(&header), part(claims));
        let signature = self.pair.sign(&SystemRandom::new(), message.as_bytes()).expect("a signature");
        format!("Bearer {message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    pub fn token(&self, claims: &Value) -> String {
        self.sign(json!({"alg": "ES256", "typ": "JWT", "kid": self.id}), claims)
    }
}

fn configuration(address: &str) -> Value {
    json!({
        "issuer": address,
        "jwks_uri": format!("{address}/keys"),
        "authorization_endpoint": format!("{address}/login?theme=dark"),
        "token_endpoint": format!("{address}/token"),
        "end_session_endpoint": format!("{address}/logout"),
        "revocation_endpoint": format!("{address}/revoke"),
    })
}

/// Takes the path and the form fields of a request, and returns the status and body of the response.
pub type Answer = Box<dyn FnMut(&str, HashMap<String, String>) -> (u16, Value) + Send>;

pub struct Issuer {
    pub address: String,
    pub answer: Arc<Mutex<Answer>>,
    pub keys: Arc<Mutex<Vec<Value>>>,
    pub fetched: Arc<AtomicUsize>,
}

impl Issuer {
    pub fn start(keys: Vec<Value>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = format!("http://{}", listener.local_addr().expect("an address"));
        let (keys, fetched) = (Arc::new(Mutex::new(keys)), Arc::new(AtomicUsize::new(0)));
        let answer: Arc<Mutex<Answer>> = Arc::new(Mutex::new(Box::new(|_, _| (404, Value::Null))));
        let issuer = Self {
            address: address.clone(),
            answer: answer.clone(),
            keys: keys.clone(),
            fetched: fetched.clone(),
        };
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.expect("a client");
                let mut reader = BufReader::new(&stream);
                let lines = reader.by_ref().lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let length = head.iter().find_map(|line| {
                    let (name, value) = line.split_once(':')?;
                    name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse().ok())?
                });
                let mut form = vec![0; length.unwrap_or(0)];
                let _ = reader.read_exact(&mut form);
                let (status, body) = match head.first().and_then(|line| line.split(' ').nth(1)) {
                    Some("/.well-known/openid-configuration") => (200, configuration(&address)),
                    Some("/keys") => {
                        fetched.fetch_add(1, Ordering::Relaxed);
                        (200, json!({ "keys": *keys.lock().unwrap() }))
                    }
                    path => {
                        let form = form_urlencoded::parse(&form).into_owned().collect();
                        answer.lock().unwrap()(path.unwrap_or_default(), form)
                    }
                };
                let body = body.to_string();
                let head = format!(
                    "HTTP/1.1 {status} OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                    body.len()
                );
                let _ = stream.write_all((head + &body).as_bytes());
            }
        });
        issuer
    }

    pub fn settings(&self) -> OidcSettings {
        OidcSettings {
            issuer: self.address.clone(),
            audience: vec!["tidemill".to_owned()],
            jwks_url: None,
            user_claim: "sub".to_owned(),
            client_claim: Some("azp".to_owned()),
            groups_claim: Some("realm.groups".to_owned()),
            accepts_id_tokens: false,
            authority: None,
            console: Box::default(),
        }
    }

    /// Claims that are valid for the next minute.
    pub fn claims(&self) -> Value {
        let now_s = Clock::system().wall().ms() / 1000;
        json!({"iss": self.address, "aud": ["other", "tidemill"], "sub": "ann", "exp": now_s + 60})
    }
}
