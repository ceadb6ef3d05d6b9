//! The room's bounds, beside those of `core::limits`.

/// Verified logins that are remembered; over it the ones that end first make room.
pub const VERIFIED_LOGIN_COUNT_MAX: usize = 10_000;
/// How long a verified login is cached. Changes of its user take effect immediately.
pub const VERIFIED_LOGIN_NS_MAX: u64 = 300_000_000_000;
/// The longest `Authorization` header that is looked at.
pub const CREDENTIAL_BYTES_MAX: usize = 16 * 1024;
/// Threads that hash passwords and check signatures. Each hash takes 19 MiB and some tens of milliseconds.
pub const VERIFIER_THREAD_COUNT: usize = 2;
/// Logins that wait for these threads; more are told to come again.
pub const WAITING_LOGIN_COUNT_MAX: usize = 1024;

/// The latest changes that pages show; the broker's log has all of them.
pub const RECENT_CHANGE_COUNT_MAX: usize = 5_000;
/// Characters of names and keys in an entry of the audit log.
pub const AUDIT_NAME_CHARS_MAX: usize = 256;
/// Characters that an entry keeps of a request, and of the reason why it was refused.
pub const AUDIT_REQUEST_CHARS_MAX: usize = 600;

/// Names and addresses whose wrong logins are remembered.
pub const GUESSER_COUNT_MAX: usize = 20_000;
/// Wrong logins for one name from one address before it has to wait.
pub const FREE_GUESS_COUNT_OF_NAME: u32 = 5;
/// The same for all names together from one address.
pub const FREE_GUESS_COUNT_OF_ADDRESS: u32 = 50;
/// The first wait; it doubles with each further wrong login.
pub const GUESS_WAIT_NS_MIN: u64 = 1_000_000_000;
/// The longest wait.
pub const GUESS_WAIT_NS_MAX: u64 = 60_000_000_000;
/// Wrong logins are forgotten when none came for so long.
pub const GUESS_MEMORY_NS: u64 = 900_000_000_000;

/// The largest users file.
pub const ACCESS_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Users, groups, roles and rules in it, each.
pub const ACCESS_ENTRY_COUNT_MAX: usize = 50_000;
/// Length of names of users, groups and roles.
pub const IDENTITY_NAME_CHARS_MAX: usize = 256;
/// Length of what people call them, and of what they are for.
pub const IDENTITY_TEXT_CHARS_MAX: usize = 1_000;
/// Patterns of processes or decisions that one permission of a caller is limited to. They go with its requests.
pub const ID_PATTERN_COUNT_MAX: usize = 100;
/// Length of one of them.
pub const ID_PATTERN_BYTES_MAX: usize = 256;
/// Setting a shorter password causes a warning.
pub const PASSWORD_CHARS_RECOMMENDED: usize = 8;
/// Length of passwords.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// The largest document that is taken from a provider of tokens.
pub const PROVIDER_DOCUMENT_BYTES_MAX: u64 = 1024 * 1024;
/// Keys of a provider.
pub const PROVIDER_KEY_COUNT_MAX: usize = 100;
/// Requests to a provider at one time that belong to logins of people.
pub const PROVIDER_CALL_COUNT_MAX: usize = 4;
/// Groups that are read from one token.
pub const TOKEN_GROUP_COUNT_MAX: usize = 1_000;

/// Certificates and keys are looked at so often, and so is the users file.
pub const FILE_LOOK_NS: u64 = 250_000_000;

const _: () = {
    assert!(GUESS_WAIT_NS_MIN <= GUESS_WAIT_NS_MAX, "waits grow");
    assert!(GUESS_WAIT_NS_MAX < GUESS_MEMORY_NS, "a wait ends before it is forgotten");
    assert!(PASSWORD_BYTES_MAX < CREDENTIAL_BYTES_MAX / 2, "any password fits its header");
};
