//! Users of a file: who gets in, what a change of the file does, how guesses are slowed down.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::time::{Clock, Timestamp};
use tidemill_identity::access::UserChange;
use tidemill_identity::{
    AccessError, AccessFile, Credentials, Identity, IdentityError, IdentitySettings, Permission, Refusal,
};

use crate::common::{Folder, basic, login, login_from, until};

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
    Identity::start(IdentitySettings::Basic { users: users.into() }, clock).expect("a users file")
}

#[tokio::test]
async fn only_the_right_password_lets_in() {
    let folder = Folder::new("passwords");
    let path = folder.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["operator"]))).unwrap();
    let identity = start(&path, Clock::system());
    let ann = login(&identity, &basic("ann", "a secret")).await.unwrap();
    assert!(ann.allowance.contains(Permission::ProcessDeploy));
    // The second time nothing is hashed.
    let header = basic("ann", "a secret");
    let address = [127, 0, 0, 1].into();
    let again = Credentials { authorization: Some(header.as_bytes()), certificate: None, address };
    assert!(Arc::ptr_eq(&identity.look(&again).expect("it is known").unwrap(), &ann));
    for (name, password) in [("ann", "A secret"), ("ann", ""), ("eve", "a secret"), ("", "")] {
        let refusal = login(&identity, &basic(name, password)).await.unwrap_err();
        assert_eq!(refusal, Refusal::WrongPassword, "{name}:{password}");
    }
    let refusal = login(&identity, "Bearer abc").await.unwrap_err();
    assert_eq!(refusal, Refusal::Unusable("this broker requires Basic authentication"));
    let nobody = Credentials { authorization: None, ..again };
    assert_eq!(identity.look(&nobody), Some(Err(Refusal::NoCredentials)));
    let by_certificate = |name: &str| {
        let name = name.into();
        identity.look(&Credentials { certificate: Some(&name), ..nobody }).expect("it is known at once")
    };
    assert_eq!(by_certificate("ann").unwrap().name, "ann");
    assert_eq!(by_certificate("eve"), Err(Refusal::UnknownCertificate));
}

#[tokio::test]
async fn changes_of_the_file_count_at_once() {
    let folder = Folder::new("changes");
    let text = "# Kept by hand.\n[roles.auditor] # of ours\npermissions = [\"process:read\"]\n";
    let path = folder.write("users.toml", text);
    edit(&path, |file| file.add("ann", &change("password one", &["auditor"]))).unwrap();
    let identity = &start(&path, Clock::system());
    assert!(login(identity, &basic("ann", "password one")).await.is_ok());

    edit(&path, |file| file.change("ann", &change("password two", &["reader"]))).unwrap();
    until("the new password counts", || async {
        login(identity, &basic("ann", "password two")).await.is_ok()
    })
    .await;
    assert_eq!(
        login(identity, &basic("ann", "password one")).await,
        Err(Refusal::WrongPassword),
        "the old one is over"
    );

    // A file that cannot be used changes nothing.
    let good = std::fs::read_to_string(&path).unwrap();
    assert!(good.starts_with("# Kept by hand.") && good.contains("# of ours"), "{good}");
    folder.write("users.toml", "[users.ann]\nroles = [\"boss\"]\n");
    tokio::time::sleep(std::time::Duration::from_millis(600)).await;
    assert!(login(identity, &basic("ann", "password two")).await.is_ok());

    folder.write("users.toml", &good);
    edit(&path, |file| file.remove("ann")).unwrap();
    until("who was removed is out", || async {
        login(identity, &basic("ann", "password two")).await.is_err()
    })
    .await;
}

#[tokio::test]
async fn guesses_are_slowed_down_for_those_who_guess() {
    let folder = Folder::new("guesses");
    let path = folder.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["admin"]))).unwrap();
    let (clock, time) = Clock::simulated(Timestamp(0));
    let identity = start(&path, clock);
    for guess in 0..5 {
        let refusal = login(&identity, &basic("ann", &guess.to_string())).await.unwrap_err();
        assert_eq!(refusal, Refusal::WrongPassword);
    }
    // Now even the right one has to wait, from there.
    let right = basic("ann", "a secret");
    assert_eq!(login(&identity, &right).await, Err(Refusal::TooManyGuesses { wait_s: 1 }));
    assert!(login_from(&identity, &right, [10, 0, 0, 1].into()).await.is_ok());
    assert!(login(&identity, &right).await.is_ok(), "what was verified is known everywhere");
    assert!(login(&identity, &basic("ann", "x")).await.unwrap_err() != Refusal::WrongPassword);
    time.advance_ns(1_000_000_000);
    assert_eq!(login(&identity, &basic("ann", "x")).await, Err(Refusal::WrongPassword));
    assert_eq!(login(&identity, &basic("ann", "x")).await, Err(Refusal::TooManyGuesses { wait_s: 2 }));
}

#[test]
fn files_are_changed_whole_or_not_at_all() {
    use std::os::unix::fs::PermissionsExt;

    let folder = Folder::new("edits");
    let path = folder.path("users.toml");
    edit(&path, |file| file.add("ann", &change("a secret", &["admin"]))).unwrap();
    assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600, "it holds hashes");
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
    let settings = IdentitySettings::Basic { users: folder.path("none.toml") };
    let error = Identity::start(settings, Clock::system()).unwrap_err();
    assert!(matches!(error, IdentityError::Access(AccessError::File { .. })), "{error}");
}
