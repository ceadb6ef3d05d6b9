//! METADATA PUT: replaces an entry of the metadata store if it still has the expected revision. Repeating a command is
//! therefore safe. The engine also writes some entries itself.

use tidemill_base::ids::PartitionId;
use tidemill_record::limits::{METADATA_ENTRY_BYTES_MAX, METADATA_STORE_BYTES_MAX};
use tidemill_record::value::{MetadataValue, RECOVERY_ENTRY, claims_entry};
use tidemill_record::{MetadataIntent, RejectionType, ValueType};

use super::cluster_change::catalog_error;
use super::decode;
use crate::context::{Context, Outcome};
use crate::table::{AnyTable, Registry};

pub fn put(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let MetadataValue { name, revision, content } = decode(context, body)?;
    if let Some((rejection, reason)) = catalog_error(context) {
        return context.reject(rejection, &reason, &[]);
    }
    let result = match context.state.metadata_entry(name).unwrap_or_default().revision == revision {
        true => replace(context, name, content).map_err(|problem| (RejectionType::InvalidArgument, problem)),
        false => Err((RejectionType::InvalidState, "it was changed concurrently")),
    };
    let Err((rejection, problem)) = result else { return Ok(()) };
    context.reject(rejection, &format!("Expected to store a metadata entry, but {problem}"), &[])
}

/// Replaces an entry, or deletes it if `content` is empty.
///
/// # Errors
/// The limit that it would exceed.
pub fn replace(context: &mut Context<'_, '_, '_>, name: &str, content: &str) -> Result<(), &'static str> {
    let state = &*context.state;
    let stored_bytes = state.store(state.metadata.id()).expect("declared").sums().rows.bytes;
    let growth = content.len().saturating_sub(state.metadata_entry(name).unwrap_or_default().content.len());
    if name.is_empty() || name.len() + content.len() > METADATA_ENTRY_BYTES_MAX {
        return Err("it has no name or is too large");
    }
    if growth > 0 && stored_bytes + name.len() + growth > METADATA_STORE_BYTES_MAX {
        return Err("the metadata store is full");
    }
    store(context, MetadataValue { name, revision: state.metadata_revision() + 1, content });
    Ok(())
}

fn store(context: &mut Context<'_, '_, '_>, value: MetadataValue<'_>) {
    context.event(-1, ValueType::Metadata, MetadataIntent::Stored, &value);
}

/// Lets each initial member of a new partition range claim its replicas once.
pub(super) fn invite_claims(context: &mut Context<'_, '_, '_>, first_partition: u32) {
    let (name, revision) = (claims_entry(first_partition), context.state.metadata_revision() + 1);
    store(context, MetadataValue { name: &name, revision, content: "invited" });
}

/// Records a restore or forced recovery. Brokers may know revisions that the log has lost, so the revision skips ahead
/// as far as the keys have.
pub(super) fn record_recovery(context: &mut Context<'_, '_, '_>) {
    if context.config.partition_id == PartitionId::CATALOG {
        let revision = context.keys.last().max(context.state.metadata_revision() + 1);
        let time_ms = context.keys.now_ms().to_string();
        store(context, MetadataValue { name: RECOVERY_ENTRY, revision, content: &time_ms });
    }
}
