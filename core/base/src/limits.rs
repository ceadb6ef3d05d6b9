//! All bounds of the product. Compile-time assertions check the relations between them.
//!
//! Beyond a bound the client gets RESOURCE_EXHAUSTED or a rejection with a reason. Operators can change some of them:
//! these are defaults, and the configuration is checked against the same relations.

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

// ── the machine ──────────────────────────────────────────────────────────────────────────────────

/// Shards of one process.
pub const SHARD_COUNT_MAX: usize = 256;
/// Gateway threads of one process. Each has two rings with each shard.
pub const GATEWAY_COUNT_MAX: usize = 16;
/// Partitions of one cluster, limited by the bits of a key.
pub const PARTITION_COUNT_MAX: usize = 4095;
/// Partitions on one shard. An `Io` token identifies the tenant by one byte, and the shard itself uses two values.
pub const PARTITIONS_PER_SHARD_MAX: usize = 254;

// ── record positions ─────────────────────────────────────────────────────────────────────────────

/// A recovery skips a multiple of this many positions. It is more than a partition uses in a second.
pub const POSITION_JUMP_UNIT: i64 = 1 << 22;
/// The most units that one log entry can skip.
pub const POSITION_JUMP_UNITS_MAX: i64 = (1 << 29) - 1;

// ── messages and frames ──────────────────────────────────────────────────────────────────────────

/// The largest request or answer of a client, and the largest record body: gRPC's default.
pub const MESSAGE_BYTES_MAX: usize = 4 * MIB;
/// What a frame adds to a message: request id, kind, routing, authorizations.
pub const FRAME_OVERHEAD_BYTES_MAX: usize = 64 * KIB;
/// The largest frame between threads or brokers.
pub const FRAME_BYTES_MAX: usize = MESSAGE_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX;
/// The largest ring buffer. It is small, to stay in a core's cache. Larger frames than half of it are passed on the heap.
pub const RING_BYTES: usize = 256 * KIB;
/// Inbound rings of one shard: from gateways, other shards and helper threads.
pub const RINGS_PER_SHARD_MAX: usize = GATEWAY_COUNT_MAX + SHARD_COUNT_MAX + 16;
/// Variables of one command, as MessagePack and as the JSON text that clients get. The rest of a message is for the names
/// and headers of the job that brings them.
pub const VARIABLES_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 8 * KIB;
/// Length of names and ids that clients choose (job types, message names, correlation keys, tenant ids).
pub const NAME_BYTES_MAX: usize = 32 * KIB;

// ── one turn of a shard ──────────────────────────────────────────────────────────────────────────

/// Frames taken from all rings in one turn.
pub const TURN_FRAME_COUNT_MAX: usize = 512;
/// Frames taken from one ring before the next ring is read.
pub const TURN_FRAME_COUNT_PER_RING_MAX: usize = 64;
/// Payload taken from all rings in one turn. The last frame may exceed it.
pub const TURN_FRAME_BYTES_MAX: usize = MIB;
/// Maximum time for frames in one turn, so that completions and deadlines are handled.
pub const TURN_NS_MAX: u64 = 500_000;
/// Timers of the shard that fire in one turn.
pub const TURN_TIMER_COUNT_MAX: usize = 64;
/// Timers of one shard: a dozen per partition and some of its own.
pub const TIMERS_PER_SHARD_MAX: usize = 12 * PARTITIONS_PER_SHARD_MAX + 64;
/// Maximum sleep of a shard. A shard checks its deadlines at least this often, because wall clocks may jump.
pub const SLEEP_NS_MAX: u64 = 1_000_000_000;

// ── processing ───────────────────────────────────────────────────────────────────────────────────

/// Bytes of one entry. Any command that a client may send fits with all copies that it writes: a published message is in
/// the command, the event, a subscription, the command to its instance, and the event that it has expired.
pub const BATCH_BYTES_MAX: usize = 24 * MIB;
/// Beyond this size no further follow-up command is added to a batch.
pub const BATCH_BYTES_SOFT_MAX: usize = MIB;
/// Entries that may be processed before they are committed.
pub const UNCOMMITTED_ENTRY_COUNT_MAX: usize = 4096;
/// Bytes of those entries.
pub const UNCOMMITTED_BYTES_MAX: usize = 48 * MIB;
/// Answers and pushed jobs held until their entries are committed.
pub const HELD_OUTPUT_BYTES_MAX: usize = 32 * MIB;
/// Commands of clients that wait for one partition. Further ones are refused.
pub const PENDING_COMMAND_COUNT_MAX: usize = 4096;

// ── jobs ─────────────────────────────────────────────────────────────────────────────────────────

/// Jobs that one ActivateJobs call may get from one partition.
pub const ACTIVATE_JOB_COUNT_MAX: usize = 1024;
/// Job streams open on one partition.
pub const JOB_STREAM_COUNT_MAX: usize = 16_384;
/// Jobs pushed to one stream that its client has not yet received.
pub const JOB_STREAM_CREDIT_COUNT_MAX: usize = 256;
/// Long polls waiting in one gateway thread.
pub const PARKED_POLL_COUNT_MAX: usize = 65_536;
/// Duration of a long poll when the client specifies none.
pub const PARKED_POLL_MS_DEFAULT: u64 = 10_000;

// ── the gateway ──────────────────────────────────────────────────────────────────────────────────

/// Requests of one gateway thread that are waiting for an answer.
pub const OPEN_REQUEST_COUNT_MAX: usize = 65_536;
/// Client connections of one gateway thread. A lower limit on open files reduces it.
pub const CLIENT_CONNECTION_COUNT_MAX: usize = 16_384;
/// Connections to one address of the HTTP endpoint. A lower limit on open files reduces it.
pub const HTTP_CONNECTION_COUNT_MAX: usize = 16_384;
/// Total bytes of HTTP request bodies, each from its first byte to its response.
pub const RECEIVED_BYTES_MAX: usize = 256 * MIB;
/// Frames that wait in an outbox while their ring is full.
pub const OUTBOX_FRAME_COUNT_MAX: usize = 16_384;
/// Bytes of those frames.
pub const OUTBOX_BYTES_MAX: usize = 32 * MIB;
/// Larger requests wait for their admission before they are read.
pub const SMALL_REQUEST_BYTES: usize = 16 * KIB;
/// Bytes of larger requests that one gateway thread admits at a time, each from its first byte to its answer.
pub const LARGE_REQUESTS_BYTES_MAX: usize = 16 * MIB;
/// Bytes of commands for one shard that wait in a gateway thread while the ring is full. All admitted large requests fit,
/// though numbers can take more than twice the bytes that they have as text, and small ones beside them.
pub const WAITING_COMMANDS_BYTES_MAX: usize = 48 * MIB;
/// The same, as a number of commands.
pub const WAITING_COMMAND_COUNT_MAX: usize = 16_384;

// ── the journal ──────────────────────────────────────────────────────────────────────────────────

/// Size of a block, unit of direct writes, and alignment of buffers.
pub const BLOCK_BYTES: usize = 4 * KIB;
/// Maximum length of one journal write with its flush.
pub const JOURNAL_WRITE_BYTES_MAX: usize = 32 * MIB;
/// A batch is closed and written when it has this size. Nearly always everything that waits then fits one write and one
/// flush (`docs/benchmarks.md`), and a loaded partition holds no more than some tens of megabytes.
pub const JOURNAL_BUFFER_BYTES: usize = 8 * MIB;
/// Minimum size of a write that is started while another one is in flight, unless calibration finds a better value.
pub const JOURNAL_OVERLAP_BYTES: usize = 128 * KIB;
/// Size of a partition's first segment. It is small, so that many partitions start quickly.
pub const SEGMENT_BYTES_MIN: usize = 4 * MIB;
/// Maximum size of a segment. Each segment is twice as large as the one before, up to this.
pub const SEGMENT_BYTES_MAX: usize = 64 * MIB;
/// Segments kept for reuse.
pub const SEGMENT_SPARE_COUNT_MAX: usize = 2;
/// Bytes of a snapshot written at a time.
pub const SNAPSHOT_SLICE_BYTES: usize = 256 * KIB;
/// I/O operations of one shard in flight: of its journals, and two per peer connection.
pub const IO_DEPTH: usize = 512;
/// Lower limit of that setting, so that snapshots do not follow one another without a pause.
pub const SNAPSHOT_LOG_BYTES_MIN: usize = 64 * KIB;
/// Log of one partition that is kept for readers of records, although snapshots cover it.
pub const LOG_RETENTION_BYTES_DEFAULT: usize = 1024 * MIB;
/// New commands are refused when the data directory's disk has less free space.
pub const DISK_FREE_BYTES_MIN: usize = 4 * SEGMENT_BYTES_MAX;

// ── relations ────────────────────────────────────────────────────────────────────────────────────

const _: () = {
    assert!(SHARD_COUNT_MAX <= 1 << 16, "shard ids have 16 bits");
    assert!(PARTITION_COUNT_MAX < 1 << 12, "a key has 12 positive bits for the partition");
    assert!(PARTITIONS_PER_SHARD_MAX + 2 <= 1 << 8, "a token names its tenant in one byte");
    assert!(RING_BYTES.is_power_of_two(), "offsets in a ring are masked");
    assert!(FRAME_BYTES_MAX < 1 << 31, "a frame's length has 31 bits");
    assert!(MESSAGE_BYTES_MAX < FRAME_BYTES_MAX, "every message fits a frame");
    assert!(
        VARIABLES_BYTES_MAX < MESSAGE_BYTES_MAX,
        "what was accepted can be activated, with its job around it"
    );
    assert!(NAME_BYTES_MAX * 4 <= MESSAGE_BYTES_MAX, "names leave room for the rest");
    assert!(TURN_FRAME_COUNT_PER_RING_MAX <= TURN_FRAME_COUNT_MAX, "one ring is a part of the turn");
    assert!(5 * FRAME_BYTES_MAX <= BATCH_BYTES_MAX, "an entry holds any command with what it writes");
    assert!(
        BATCH_BYTES_SOFT_MAX + MESSAGE_BYTES_MAX <= BATCH_BYTES_MAX,
        "room for the last command's events"
    );
    assert!(BATCH_BYTES_MAX + 2 * BLOCK_BYTES <= JOURNAL_WRITE_BYTES_MAX, "any batch goes out in one write");
    assert!(BATCH_BYTES_MAX < UNCOMMITTED_BYTES_MAX, "the window holds more than one batch");
    assert!(MESSAGE_BYTES_MAX < HELD_OUTPUT_BYTES_MAX, "any answer can be held");
    assert!(FRAME_BYTES_MAX < OUTBOX_BYTES_MAX, "any frame can wait");
    assert!(MESSAGE_BYTES_MAX < RECEIVED_BYTES_MAX, "any request can be received");
    assert!(
        2 * MESSAGE_BYTES_MAX <= LARGE_REQUESTS_BYTES_MAX,
        "one large request is read while another one is processed"
    );
    assert!(
        LARGE_REQUESTS_BYTES_MAX / 4 * 9 < WAITING_COMMANDS_BYTES_MAX,
        "admitted requests find room: a float has nine bytes, and four as text in a list"
    );
    assert!(JOURNAL_BUFFER_BYTES.is_multiple_of(BLOCK_BYTES), "buffers are whole blocks");
    assert!(JOURNAL_WRITE_BYTES_MAX.is_multiple_of(BLOCK_BYTES), "writes are whole blocks");
    assert!(SEGMENT_BYTES_MIN.is_power_of_two() && SEGMENT_BYTES_MAX.is_power_of_two(), "segments double");
    assert!(SEGMENT_BYTES_MIN <= SEGMENT_BYTES_MAX, "segments double up to their maximum");
    assert!(
        JOURNAL_WRITE_BYTES_MAX + BLOCK_BYTES <= SEGMENT_BYTES_MAX,
        "any write fits a segment with its header"
    );
    assert!(TURN_NS_MAX < SLEEP_NS_MAX, "a turn is shorter than a sleep");
};
