//! All limits of this crate. Deployed files are untrusted. A file that exceeds a limit is rejected with a message and
//! never processed partially.

/// The maximal size of a resource, bytes. The gateway limits messages to 4 MB.
pub const RESOURCE_BYTES_MAX: usize = 16 << 20;
/// The maximal nesting depth of XML elements. Real models stay below 30.
pub const XML_DEPTH_MAX: usize = 128;
/// The maximal number of XML elements in a resource.
pub const XML_NODES_MAX: usize = 400_000;
/// The maximal number of attributes of an XML element, including namespace declarations.
pub const XML_ATTRIBUTES_MAX: usize = 256;
/// The maximal nesting depth of flow scopes in a process.
pub const SCOPE_DEPTH_MAX: usize = 64;
/// The maximal number of elements in a process, including sequence flows and multi-instance bodies.
pub const PROCESS_ELEMENTS_MAX: usize = 100_000;
/// The steps that an XML element is charged to a deployment's budget, for parsing and validating it.
pub const XML_NODE_STEPS: usize = 15;
/// The memory that an XML element is charged to a deployment's budget, bytes.
pub const XML_NODE_BYTES: usize = 256;
/// The memory that an XML attribute is charged, bytes.
pub const XML_ATTRIBUTE_BYTES: usize = 96;
/// The memory that a process element is charged, including its compiled form in the engine, bytes.
pub const PROCESS_ELEMENT_BYTES: usize = 3_000;
/// The maximal number of task listeners of a user task.
pub const TASK_LISTENERS_MAX: usize = 100;
/// The maximal number of processes in a resource.
pub const PROCESSES_MAX: usize = 1_000;
/// The maximal number of violations that are reported for a resource.
pub const VIOLATIONS_MAX: usize = 1_000;
/// The maximal number of warnings that are reported for a deployment.
pub const DEPLOYMENT_WARNINGS_MAX: usize = 20;
/// The maximal length of a timer definition, bytes.
pub const TIMER_TEXT_BYTES_MAX: usize = 1_024;
/// The maximal length of a webhook's context, bytes.
pub const WEBHOOK_CONTEXT_BYTES_MAX: usize = 256;
/// The maximal size of the names and values of a webhook's properties, bytes.
pub const WEBHOOK_PROPERTIES_BYTES_MAX: usize = 64 << 10;
/// The maximal number of elements of a process that share a webhook address.
pub const WEBHOOKS_PER_ADDRESS_MAX: usize = 32;

const _: () = assert!(SCOPE_DEPTH_MAX <= XML_DEPTH_MAX);
const _: () = assert!(RESOURCE_BYTES_MAX < u32::MAX as usize, "node offsets are u32");
const _: () = assert!(PROCESS_ELEMENTS_MAX < u32::MAX as usize, "element indexes are u32");

/// The maximal length of a static business id, in characters.
pub const STATIC_BUSINESS_ID_CHARS_MAX: usize = 256;
