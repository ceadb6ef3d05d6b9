//! Limits of documents.

/// The highest size limit that can be configured. A document is held in memory while it is transferred.
pub const DOCUMENT_BYTES_MAX: u64 = 48 << 20;
/// The number of documents in a store. It bounds the memory of a listing.
pub const DOCUMENT_COUNT_MAX: u64 = 1_000_000;
/// The length of an id that a client chooses.
pub const ID_BYTES_MAX: usize = 256;
/// The size of a document's metadata, as it is stored.
pub const METADATA_BYTES_MAX: usize = 64 << 10;
/// The number of documents that one page of a listing examines.
pub const PAGE_COUNT_MAX: usize = 100;
/// The lifetime of a download link. S3 allows no more.
pub const LINK_MS_MAX: i64 = 7 * 86_400_000;

const _: () =
    assert!(DOCUMENT_BYTES_MAX <= tidemill_objects::DOWNLOAD_BYTES_MAX as u64, "every document can be read");
