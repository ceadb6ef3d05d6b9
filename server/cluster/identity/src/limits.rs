//! The limits of this crate. Shared limits are in `core::limits`.

/// The capacity of the login cache. When it is full, the entries that expire first are evicted.
pub const VERIFIED_LOGIN_COUNT_MAX: usize = 10_000;
/// How long a verified login is cached. Changes of its user take effect immediately.
pub const VERIFIED_LOGIN_NS_MAX: u64 = 300_000_000_000;
/// The maximum length of an `Authorization` header.
pub const CREDENTIAL_BYTES_MAX: usize = 16 * 1024;
/// The number of threads that verify passwords and signatures. A hash needs 19 MiB and tens of milliseconds.
pub const VERIFIER_THREAD_COUNT: usize = 2;
/// The capacity of the queue for the verifier threads. Further logins are refused as temporarily unavailable.
pub const WAITING_LOGIN_COUNT_MAX: usize = 1024;

/// The number of recent changes that are kept in memory for the console. The broker's log has all of them.
pub const RECENT_CHANGE_COUNT_MAX: usize = 5_000;
/// The maximum length of names and keys in an audit entry.
pub const AUDIT_NAME_CHARS_MAX: usize = 256;
/// The maximum length of the request and of the failure reason in an audit entry.
pub const AUDIT_REQUEST_CHARS_MAX: usize = 600;

/// The maximum number of names and addresses whose failed logins are tracked.
pub const THROTTLE_ENTRY_COUNT_MAX: usize = 20_000;
/// The number of failed logins for one name from one address at which throttling starts.
pub const FAILURE_THRESHOLD_PER_NAME: u32 = 5;
/// The number of failed logins from one address, across all names, at which throttling starts.
pub const FAILURE_THRESHOLD_PER_ADDRESS: u32 = 50;
/// The initial backoff, which doubles with each further failed login.
pub const BACKOFF_NS_MIN: u64 = 1_000_000_000;
/// The maximum backoff.
pub const BACKOFF_NS_MAX: u64 = 60_000_000_000;
/// How long failed logins are remembered after the last one.
pub const FAILURE_TTL_NS: u64 = 900_000_000_000;

/// The maximum size of a users file.
pub const ACCESS_FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The maximum number of entries of each kind: users, groups, roles, claim rules and tenants.
pub const ACCESS_ENTRY_COUNT_MAX: usize = 50_000;
/// The maximum length of the name of a user, group or role.
pub const IDENTITY_NAME_CHARS_MAX: usize = 256;
/// The maximum length of a display name, description or other text field.
pub const IDENTITY_TEXT_CHARS_MAX: usize = 1_000;
/// The maximum number of id patterns for one permission of a user. They are sent along with its requests. The roles that
/// a token selects are bounded only by the size of the access configuration.
pub const ID_PATTERN_COUNT_MAX: usize = 100;
/// The maximum length of an id pattern.
pub const ID_PATTERN_BYTES_MAX: usize = 256;
/// Setting a shorter password causes a warning.
pub const PASSWORD_CHARS_RECOMMENDED: usize = 8;
/// The maximum length of a password.
pub const PASSWORD_BYTES_MAX: usize = 1024;

/// The maximum size of a response from an identity provider.
pub const PROVIDER_DOCUMENT_BYTES_MAX: u64 = 1024 * 1024;
/// The maximum number of keys that are read from a key set.
pub const PROVIDER_KEY_COUNT_MAX: usize = 100;
/// The maximum number of concurrent requests to the provider for console logins.
pub const PROVIDER_CALL_COUNT_MAX: usize = 4;
/// The maximum number of groups that are read from a token.
pub const TOKEN_GROUP_COUNT_MAX: usize = 1_000;

/// How often certificates, keys and the users file are checked for changes.
pub const FILE_POLL_INTERVAL_NS: u64 = 250_000_000;

const _: () = {
    assert!(BACKOFF_NS_MIN <= BACKOFF_NS_MAX, "the initial backoff exceeds the maximum");
    assert!(BACKOFF_NS_MAX < FAILURE_TTL_NS, "a backoff must end before its entry expires");
    assert!(PASSWORD_BYTES_MAX < CREDENTIAL_BYTES_MAX / 2, "every password must fit in a header");
};
