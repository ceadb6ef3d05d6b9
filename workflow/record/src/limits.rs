//! Limits that the engine and the brokers share.

/// The maximal number of brokers in a cluster. Broker ids are lower. Request ids contain them.
pub const BROKER_COUNT_MAX: u32 = 1024;

/// The maximal length of a business id, in characters, as in Camunda.
pub const BUSINESS_ID_CHARS_MAX: usize = 256;
/// The maximum length of an idempotency key, bytes.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 256;
/// The maximal number of replicas of a partition.
pub const REPLICAS_MAX: usize = 16;
/// The maximal length of a zone's name, bytes. Kubernetes has the same limit.
pub const ZONE_NAME_BYTES_MAX: usize = 63;

/// The maximum size of one entry of the metadata store, bytes.
pub const METADATA_ENTRY_BYTES_MAX: usize = 1 << 20;
/// The maximum size of all entries together, bytes. They are sent to other brokers in one frame.
pub const METADATA_STORE_BYTES_MAX: usize = 3 << 20;
