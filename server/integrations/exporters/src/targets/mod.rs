//! The types of sinks, one module each.

mod file;
mod kafka;
mod opensearch;
mod otlp;
mod postgres;
mod webhook;

use std::sync::Arc;

use serde_json::Value;
use tidemill_core::time::Clock;

use crate::access::Access;
use crate::exporter::Target;
use opensearch::Product;

/// The broker services that a target can use.
pub struct Environment {
    pub access: Access,
    pub clock: Clock,
}

/// Validates the settings of a type, without any I/O.
type Build = fn(Value, &Environment) -> Result<Arc<dyn Target>, String>;

#[rustfmt::skip]
const TYPES: &[(&str, Build)] = &[
    ("elasticsearch", |settings, environment| opensearch::build(Product::Elasticsearch, settings, environment)),
    ("file", file::build),
    ("kafka", kafka::build),
    ("opensearch", |settings, environment| opensearch::build(Product::OpenSearch, settings, environment)),
    ("otlp", otlp::build),
    ("postgres", postgres::build),
    ("webhook", webhook::build),
];

/// Creates the target of a sink from the settings that are specific to its type.
pub(crate) fn build(
    kind: &str,
    settings: Value,
    environment: &Environment,
) -> Result<Arc<dyn Target>, String> {
    let names = || TYPES.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let (_, build) = TYPES
        .iter()
        .find(|(name, _)| *name == kind)
        .ok_or_else(|| format!("type must be one of {}", names()))?;
    build(settings, environment)
}
