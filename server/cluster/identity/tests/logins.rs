//! Password logins, reloading and editing the users file, and the throttling of failed logins.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::time::{Clock, Timestamp};
use tidemill_identity::access::UserChange;
use tidemill_identity::{
    AccessError, AccessFile, Credentials, Identity, IdentityError, IdentitySettings, Permission, Refusal,
};

use crate::common::{TempDir, basic, login, login_from, until};

fn change(password: &str, roles: &[&str]) -> UserChange {
    let roles = roles.iter().map(|role| (*role).to_owned()).collect();
    UserChange { password: Some(password.to_owned()), roles: Some(roles), tenants: None }
}

fn edit(
    path: &Path,
    with: impl FnOnce(&mut AccessFile) -> Result<(), AccessError>,
) -> Result<(), AccessError> {
    let mut file = AccessFile::open(path)?;
    with(&mut file)?;
    file.save()
}

fn start(users: &Path, clock: Clock) -> Identity {
    Identity::start(IdentitySettings::Basic { users: Some(users.into()) }, clock).expect("a users file")
}

#[tokio::test]
async fn only_the_correct_password_is_accepted() {
    let dir = TempDir::new("passwords");
    let path = dir.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["operator"]))).unwrap();
    let identity = start(&path, Clock::system());
    let ann = login(&identity, &basic("ann", "a secret")).await.unwrap();
    assert!(ann.permissions.contains(Permission::ProcessDeploy));
    // The second login hits the cache.
    let header = basic("ann", "a secret");
    let address = [127, 0, 0, 1].into();
    let again = Credentials { authorization: Some(header.as_bytes()), certificate: None, address };
    assert!(Arc::ptr_eq(&identity.try_authenticate(&again).expect("it is cached").unwrap(), &ann));
    for (name, password) in [("ann", "A secret"), ("ann", ""), ("eve", "a secret"), ("", "")] {
        let refusal = login(&identity, &basic(name, password)).await.unwrap_err();
        assert_eq!(refusal, Refusal::WrongPassword, "{name}:{password}");
    }
    let refusal = login(&identity, "Bearer abc").await.unwrap_err();
    assert_eq!(refusal, Refusal::Unusable("this broker requires Basic authentication"));
    let anonymous = Credentials { authorization: None, ..again };
    assert_eq!(identity.try_authenticate(&anonymous), Some(Err(Refusal::NoCredentials)));
    let by_certificate = |name: &str| {
        let name = name.into();
        identity.try_authenticate(&Credentials { certificate: Some(&name), ..anonymous }).expect("no waiting")
    };
    assert_eq!(by_certificate("ann").unwrap().name, "ann");
    assert_eq!(by_certificate("eve"), Err(Refusal::UnknownCertificate));
}

#[tokio::test]
async fn file_changes_apply_without_a_restart() {
    let dir = TempDir::new("changes");
    let text = "# Kept by hand.\n[roles.auditor] # of ours\npermissions = [\"process:read\"]\n";
    let path = dir.write("users.toml", text);
    edit(&path, |file| file.add("ann", &change("password one", &["auditor"]))).unwrap();
    let identity = &start(&path, Clock::system());
    assert!(login(identity, &basic("ann", "password one")).await.is_ok());

    edit(&path, |file| file.change("ann", &change("password two", &["reader"]))).unwrap();
    until("the new password works", || async {
        login(identity, &basic("ann", "password two")).await.is_ok()
    })
    .await;
    assert_eq!(
        login(identity, &basic("ann", "password one")).await,
        Err(Refusal::WrongPassword),
        "the old password no longer works"
    );

    // An invalid file is ignored.
    let good = std::fs::read_to_string(&path).unwrap();
    assert!(good.starts_with("# Kept by hand.") && good.contains("# of ours"), "{good}");
    dir.write("users.toml", "[users.ann]\nroles = [\"boss\"]\n");
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    assert!(login(identity, &basic("ann", "password two")).await.is_ok());

    dir.write("users.toml", &good);
    edit(&path, |file| file.remove("ann")).unwrap();
    until("the removed user is refused", || async {
        login(identity, &basic("ann", "password two")).await.is_err()
    })
    .await;
}

#[tokio::test]
async fn failed_logins_are_throttled_per_address() {
    let dir = TempDir::new("guesses");
    let path = dir.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["admin"]))).unwrap();
    let (clock, time) = Clock::simulated(Timestamp(0));
    let identity = start(&path, clock);
    for guess in 0..5 {
        let refusal = login(&identity, &basic("ann", &guess.to_string())).await.unwrap_err();
        assert_eq!(refusal, Refusal::WrongPassword);
    }
    // Even the correct password is now throttled for this address.
    let right = basic("ann", "a secret");
    assert_eq!(login(&identity, &right).await, Err(Refusal::TooManyFailedLogins { wait_s: 1 }));
    assert!(login_from(&identity, &right, [10, 0, 0, 1].into()).await.is_ok());
    assert!(login(&identity, &right).await.is_ok(), "cached credentials bypass the throttle");
    assert!(login(&identity, &basic("ann", "x")).await.unwrap_err() != Refusal::WrongPassword);
    time.advance_ns(1_000_000_000);
    assert_eq!(login(&identity, &basic("ann", "x")).await, Err(Refusal::WrongPassword));
    assert_eq!(login(&identity, &basic("ann", "x")).await, Err(Refusal::WrongPassword), "it is no new guess");
    assert_eq!(login(&identity, &basic("ann", "y")).await, Err(Refusal::TooManyFailedLogins { wait_s: 2 }));
}

#[test]
fn file_edits_are_atomic() {
    use std::os::unix::fs::PermissionsExt;

    let dir = TempDir::new("edits");
    let path = dir.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["admin"]))).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600, "it contains hashes");
    let before = std::fs::read_to_string(&path).unwrap();
    let refused = |error: Result<(), AccessError>, expected: &str| {
        let error = error.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), before, "{expected}");
    };
    refused(edit(&path, |file| file.add("ann", &change("long enough", &[]))), "user 'ann' already exists");
    refused(
        edit(&path, |file| file.add("a:b", &change("long enough", &[]))),
        "a user with a password must have",
    );
    refused(
        edit(&path, |file| file.add("bob", &change("long enough", &["boss"]))),
        "role 'boss' does not exist",
    );
    refused(edit(&path, |file| file.add("bob", &change("", &[]))), "a password must have between");
    refused(edit(&path, |file| file.remove("bob")), "user 'bob' does not exist");
    refused(edit(&path, |file| file.change("bob", &change("long enough", &[]))), "user 'bob' does not exist");
    let settings = IdentitySettings::Basic { users: Some(dir.path("none.toml")) };
    let error = Identity::start(settings, Clock::system()).unwrap_err();
    assert!(matches!(error, IdentityError::Access(AccessError::File { .. })), "{error}");
}
