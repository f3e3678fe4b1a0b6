//! Limits of the node, with units in their names.

use std::time::Duration;

/// Longest name of a database.
pub const DATABASE_NAME_BYTES_MAX: usize = 128;

/// Largest frame of the client protocol, header included, after the client has asked to open a
/// database.
pub const FRAME_BYTES_MAX: usize = 64 << 20;

/// Largest value in an answer, so that it fits into a frame. A larger one gets SQLite's error 18.
/// A stored value may be larger, and is read in parts.
pub const VALUE_BYTES_MAX: i32 = 63 << 20;

const _: () = assert!(VALUE_BYTES_MAX as usize + (1 << 20) == FRAME_BYTES_MAX);

/// Default of `limits.memory` when the size of the machine's memory is unknown.
pub const CLIENTS_MEMORY_BYTES_MAX: u64 = 1 << 30;

/// Smallest allowed `limits.memory`.
pub const CLIENTS_MEMORY_BYTES_MIN: u64 = 16 << 20;

/// The `limits.memory` at and above which the node's buffers have their full sizes: the default on
/// a machine with 1 GiB.
pub const FULL_SIZES_FROM_BYTES: u64 = 256 << 20;

/// Returns the size of a buffer on a node with this `limits.memory`. With little memory, it shrinks
/// in proportion, down to an eighth. That causes no error: work waits, or spills to a file.
pub const fn scaled(full: usize, memory: u64) -> usize {
    let eighths = (memory / (FULL_SIZES_FROM_BYTES / 8)) as usize;
    match eighths {
        0 => full.div_ceil(8),
        1..8 => (full * eighths).div_ceil(8),
        _ => full,
    }
}

/// When the clients' memory use falls this far below its peak, the node returns freed memory to the
/// system.
pub const CLIENTS_MEMORY_LEFT_BYTES: u64 = 32 << 20;

/// Approximate size of the pieces in which a dump is read and sent.
pub const DUMP_PIECE_BYTES: usize = 256 << 10;

/// Most bytes of pages in one request of an import.
pub const IMPORT_PIECE_BYTES: usize = 4 << 20;

/// Unfinished imports of a cluster.
pub const IMPORTS_MAX: usize = 16;

/// Default of `timeouts.import`: an import that makes no progress for this long is removed.
pub const IMPORT_IDLE_MAX: Duration = Duration::from_secs(600);

/// Schedules of backups in a cluster.
pub const SCHEDULES_MAX: usize = 1000;

/// Archives of single databases. Those of `--all` or of a database set (`t_*`) do not count.
pub const ARCHIVES_MAX: usize = 256;

/// For an archive that is behind, the log grows to this many times `limits.log_keep_bytes`.
pub const ARCHIVE_LOG_TIMES: u64 = 32;

/// A backup fails when one step of writing or reading it takes this long.
pub const BACKUP_STALL_MAX: Duration = Duration::from_secs(600);

/// Largest frame before the client has asked to open a database.
pub const FRAME_BYTES_BEFORE_OPEN_MAX: usize = 64 << 10;

/// Bytes of an unfinished frame that must arrive within each `timeouts.frame`.
pub const FRAME_PROGRESS_BYTES: usize = 256 << 10;

/// Default of `timeouts.frame`.
pub const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// Listen backlog: connections that wait to be accepted. `net.core.somaxconn` may lower this limit.
pub const CONNECTING_MAX: i32 = 4096;

/// Interval at which a node saves what it remembers of the voters' high-water marks: the term and
/// the log length that each has acknowledged.
pub const HIGH_WATER_MARKS_EVERY: Duration = Duration::from_secs(10);

/// Most statements in one batch. The count is limited because a decoded statement needs up to ten
/// times as much memory as its bytes in the request.
pub const BATCH_STATEMENTS_MAX: u64 = 100_000;

/// Bytes of a connection's requests that do not count against `limits.memory`. So small requests
/// get through when the clients' memory is used up.
pub const REQUEST_BYTES_FREE: usize = 64 << 10;

/// Longest time that an arriving request waits for free memory.
pub const REQUEST_MEMORY_WAIT_MAX: Duration = Duration::from_secs(5);

/// Pause between two checks whether there is memory for a waiting request.
pub const REQUEST_MEMORY_PAUSE: Duration = Duration::from_millis(20);

/// A refused client gets this time to read the reason. Then its connection is closed.
pub const REFUSAL_READ_MAX: Duration = Duration::from_secs(5);

/// Sockets allowed in addition to `limits.connections`: for members, health checks, administration,
/// and clients without an open database.
pub const SOCKETS_SPARE: usize = 512;

/// When file descriptors run out, the node may close a socket that has been idle for this long.
pub const SOCKET_IDLE_MIN: Duration = Duration::from_secs(1);

/// File descriptors reserved for files and members. If a quarter of the process's limit is less
/// than this number, the node reserves only that quarter.
pub const DESCRIPTORS_RESERVED: u64 = 2 * BASES_OPEN_MAX as u64 + 256;

/// Longest wait for a free file descriptor, in work without which the node cannot go on.
pub const DESCRIPTOR_WAIT_MAX: Duration = Duration::from_secs(60);

/// Pause between two attempts to get a file descriptor.
pub const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(20);

/// Interval at which the node logs why connections were closed, with a count for each reason.
pub const CLOSINGS_LOG_EVERY: Duration = Duration::from_secs(60);

/// Most reasons for closing connections that are logged separately in each [`CLOSINGS_LOG_EVERY`].
/// Further reasons are counted together.
pub const CLOSING_REASONS_MAX: usize = 32;

/// A connection is closed when the other machine acknowledges nothing for this long.
pub const TCP_UNACKED_MAX: Duration = Duration::from_secs(60);

/// Idle time before the first TCP keepalive probe of a connection. The interval of further probes
/// is a third of this time.
pub const TCP_PROBE_AFTER: Duration = Duration::from_secs(30);

/// Time within which a new connection must name its protocol.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Largest payload of an entry of the Raft log. A larger delta is split into parts.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;

/// Largest part of a delta. Small, so that entries of other databases do not wait long.
pub const PART_BYTES_MAX: usize = 1 << 20;

/// Parts of large deltas that are proposed and not yet applied, over all databases.
pub const PARTS_IN_FLIGHT_MAX: usize = 8;

/// Size at which a segment of the log is preallocated.
pub const LOG_SEGMENT_BYTES: u64 = 16 << 20;

/// Newest log entries that are kept in memory, in bytes.
pub const LOG_CACHE_BYTES_MAX: usize = 16 << 20;

/// Approximate limit of one read of log entries. A read always returns at least one entry. The
/// leader sends the entries of one read to a follower in one request. The follower renews the
/// leader's lease only when the whole request has arrived. On a slow link, the lease could expire
/// during a larger request, and the follower would consider the leader lost.
pub const LOG_READ_BYTES_MAX: usize = 1 << 20;

/// Limit of a database's pending transactions, which no quorum has acknowledged yet.
pub const RUN_AHEAD_TRANSACTIONS_MAX: usize = 4096;

/// Limit of a database's pending transactions, in bytes.
pub const RUN_AHEAD_BYTES_MAX: usize = 64 << 20;

/// Limit of the pending bytes of all databases together, as a multiple of [`RUN_AHEAD_BYTES_MAX`].
pub const RUN_AHEAD_SHARES: usize = 2;

/// Default time that a writer waits for the write slot before SQLITE_BUSY.
pub const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// Greatest value of `PRAGMA busy_timeout`.
pub const BUSY_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Threads for SQL. They run all statements except the short ones.
pub const SQL_THREADS_MAX: usize = 32;

/// Stack that SQLite may use for one statement. SQLite's own limits are not enough: each covers
/// only one kind of nesting. A statement that combines several kinds could overflow the stack.
pub const SQL_STACK_BYTES_MAX: usize = 2 << 20;

/// Stack size of a thread that runs SQL. Most of the stack is a reserve for recursions in SQLite
/// that the node cannot stop at `SQL_STACK_BYTES_MAX`.
pub const SQL_THREAD_STACK_BYTES: usize = 32 * SQL_STACK_BYTES_MAX;

/// Most SQL threads that queries may occupy at a time. The other threads stay free for writers.
pub const READING_THREADS_MAX: usize = SQL_THREADS_MAX / 4 * 3;

/// A statement on a thread for SQL counts as long after this time.
pub const LONG_STATEMENT_AFTER: Duration = Duration::from_secs(1);

/// Long statements that run at the same time.
pub const LONG_STATEMENTS_MAX: usize = 20;

/// Long writes that may run in addition to [`LONG_STATEMENTS_MAX`].
pub const LONG_WRITES_MORE: usize = 6;

/// A query is interrupted if it becomes long while `LONG_STATEMENTS_MAX` long statements run. The
/// query then waits up to this time for one of those statements to end, and runs again if one does.
pub const LONG_QUERY_WAIT_MAX: Duration = Duration::from_secs(60);

/// Requests to change the members that run at the same time. Further ones wait.
pub const CHANGE_REQUESTS_MAX: usize = 64;

/// Jobs that read a whole database at the same time: `quire digest --deep`, and checks of imports.
pub const SCANS_MAX: usize = 2;

const _: () = assert!(LONG_STATEMENTS_MAX < READING_THREADS_MAX);
const _: () = assert!(LONG_STATEMENTS_MAX + LONG_WRITES_MORE + SCANS_MAX < SQL_THREADS_MAX);

/// If a statement blocked a thread that serves clients for longer than this, it runs on the SQL
/// threads the next time.
pub const SOCKETS_HELD_UP_MAX: Duration = Duration::from_millis(20);

/// Threads for checkpoints, copies of databases for other members, reads of old log entries, and
/// lookups of host names. There are several, so that a long checkpoint does not block other jobs.
pub const FILES_THREADS_MAX: usize = 4;

/// Databases whose files a checkpoint or a snapshot writes and syncs at the same time.
pub const SYNCS_MAX: usize = 16;

/// Longest time that an ending node waits for running work: a step of SQLite, a write to a file.
pub const THREADS_END_MAX: Duration = Duration::from_secs(10);

/// Longest time that a starting node waits for an ending node of the same process. That node may
/// still hold the directory or the port.
pub const PREVIOUS_NODE_END_MAX: Duration = Duration::from_secs(30);

/// Longest idle time of a transaction that holds the write slot while another writer waits. Then
/// the transaction is rolled back. Shorter than the busy timeout, so that one idle writer cannot
/// make all waiting writers fail.
pub const IDLE_WRITER_MAX: Duration = Duration::from_secs(3);

/// A transaction with the write slot is rolled back when other writers have waited for it this long
/// in total.
pub const TRANSACTION_MAX: Duration = Duration::from_secs(30);

/// Longest time that a leader waits for a quorum's answer before an append or a read fails. Long
/// enough for followers with slow disks. A longer wait would not help: followers that are cut off
/// have elected a new leader by then, and clients must go to that leader.
pub const QUORUM_WAIT_MAX: Duration = Duration::from_secs(2);

/// Longest wait for a leader after a statement failed with "not leader", as when the lease expired
/// briefly. If this node leads again in the same term by then, it retries the statement. Shorter
/// than `SHUTDOWN_CLOSE_MAX`, so that a stopping node still answers the client.
pub const LEASE_GAP_WAIT_MAX: Duration = Duration::from_millis(400);

/// A statement that took at most this long on a thread for SQL counts as short. The next time, it
/// may run on a thread that serves clients.
pub const SHORT_STATEMENT_MAX: Duration = Duration::from_millis(1);

const _: () = assert!(IDLE_WRITER_MAX.as_millis() < BUSY_TIMEOUT.as_millis());

/// Largest result of a request with an id, rows included. With a larger result the request fails.
/// The database remembers such results, to answer a retry without executing the request again.
pub const REQUEST_RESULT_BYTES_MAX: usize = 64 << 10;

/// Bytes that are counted for each remembered request, in addition to the size of its result.
pub const REQUEST_OVERHEAD_BYTES: u64 = 128;

/// Size of a remembered request without rows.
pub const REQUEST_SMALLEST_BYTES: u64 = REQUEST_OVERHEAD_BYTES + 34;

/// Total size of a database's remembered requests: about 200,000 requests without rows. Beyond it,
/// the oldest large results are evicted first, and then the oldest ids.
pub const REQUESTS_BYTES_MAX: u64 = 32 << 20;

/// Age below which no request's id is forgotten.
pub const REQUESTS_KEPT_AT_LEAST: Duration = Duration::from_secs(120);

/// Age at which remembered requests are forgotten.
pub const REQUESTS_KEPT_FOR: Duration = Duration::from_secs(60 * 60);

/// The newest requests, up to this size, are remembered at any age: several hundred requests.
pub const REQUESTS_BYTES_MIN: u64 = 1000 * REQUEST_OVERHEAD_BYTES;

/// Margin for a client's clock that runs slower than the node's clock. With a request id, a client
/// reports how long ago it first sent the request. The node adds 1/`CLOCK_DRIFT_PARTS` of that time
/// before it checks if the request may have been forgotten. Leases have their own margin.
pub const CLOCK_DRIFT_PARTS: u32 = 100;

const _: () = assert!(REQUEST_RESULT_BYTES_MAX as u64 * 16 < REQUESTS_BYTES_MAX);

/// Bytes of one transaction's pages that stay in memory. Further pages go to a file.
pub const TRANSACTION_HEAP_BYTES_MAX: usize = 32 << 20;

/// Bytes of pages in memory, over all databases: the pages of open transactions and of the
/// overlays. Further pages go to files. A machine with memory to spare gets a higher limit.
pub const PAGES_HEAP_BYTES_MAX: usize = 128 << 20;

/// Pages and deltas of large transactions in files, over all databases.
pub const SPILL_BYTES_MAX: u64 = 16 << 30;

/// Size limit of a database's old page images. When a checkpoint overwrites pages, it keeps the old
/// images in files for readers of older versions: dumps, long queries and transfers to members.
/// Beyond this limit, or when the disk is nearly full, all these readers fail because their
/// snapshot is too old.
pub const PRESERVED_BYTES_MAX: u64 = 4 << 30;

/// Memory that the node needs for each changed page until the next checkpoint, without the page's
/// image. Covers the position of the image, the page's hash, and entries in lookup tables.
pub const PAGE_BOOKKEEPING_BYTES: usize = 320;

/// Anonymous memory of a node, without page images and deltas. Covers the log's cache and write
/// buffers, frames of peers, SQLite's caches, cached page hashes, stacks, and memory that the
/// allocator keeps.
pub const MEMORY_FIXED_BYTES_MAX: u64 = 192 << 20;

/// Limit of a node's anonymous memory, without the clients' memory. `pages` is the number of pages
/// that the largest running transactions change together.
///
/// The limit does not depend on the size of these pages. Large transactions keep most of their
/// pages and deltas in files. Only [`PARTS_IN_FLIGHT_MAX`] parts of their deltas are in memory at a
/// time. Each database needs up to 4 KiB more. A machine with memory to spare may hold more page
/// images than [`PAGES_HEAP_BYTES_MAX`], which adds to the result.
pub const fn memory_bytes_max(pages: u64) -> u64 {
    let deltas = (RUN_AHEAD_BYTES_MAX * RUN_AHEAD_SHARES) as u64;
    let images = PAGES_HEAP_BYTES_MAX as u64;
    MEMORY_FIXED_BYTES_MAX + images + deltas + pages * PAGE_BOOKKEEPING_BYTES as u64
}

const _: () = assert!(PART_BYTES_MAX < ENTRY_BYTES_MAX);
const _: () = assert!(ENTRY_BYTES_MAX < LOG_SEGMENT_BYTES as usize / 2);

/// Largest body of a frame between nodes. Has room for one read of log entries and the other fields
/// of an append request.
pub const PEER_FRAME_BYTES_MAX: usize = 16 << 20;

/// Largest request on the *request channel*: the connection between nodes for all but appends and
/// snapshots. Small, because nodes outside of the cluster may use this channel, too.
pub const PEER_REQUEST_BYTES_MAX: usize = 64 << 10;

/// Append requests that a replication stream sends ahead of their answers.
pub const PEER_APPENDS_IN_FLIGHT_MAX: usize = 64;

/// Bytes of append requests that a replication stream sends ahead of their answers. The last
/// request may take the total above this limit.
pub const PEER_APPEND_BYTES_IN_FLIGHT_MAX: usize = 32 << 20;

/// A replication stream takes no further request while this many bytes wait to be written.
pub const PEER_QUEUE_BYTES_MAX: usize = 1 << 20;

/// Requests that a connection sends ahead of their answers on the request channel.
pub const PEER_REQUESTS_IN_FLIGHT_MAX: usize = 1024;

/// Timeout of a call whose only purpose is to announce this node's cluster to a peer.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection is closed when the peer leaves an append unanswered for this long. Longer than an
/// acceptable fsync, but short enough for a waiting user.
pub const PEER_UNANSWERED_MAX: Duration = Duration::from_secs(3);

/// A snapshot transfer fails when one side sends nothing for this long. A busy receiver sends
/// keepalive messages to prevent that. After a failure, the next transfer sends only the pages that
/// are still missing.
pub const SNAPSHOT_IDLE_MAX: Duration = Duration::from_secs(15);

/// Largest chunk of a snapshot's pages, before compression.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 1 << 20;

/// Chunks of a snapshot that the sender sends ahead of their acknowledgements.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT_MAX: usize = 8;

/// Number of pages of a snapshot for which hashes are offered at a time.
pub const SNAPSHOT_HASHES_MAX: u32 = 4096;

/// Most bytes of log that are kept from purging for a follower that is receiving a snapshot. If the
/// follower falls further behind, it needs another snapshot.
pub const LOG_HELD_BYTES_MAX: u64 = 4 << 30;

/// Largest description of a database in a snapshot, without its pages.
pub const SNAPSHOT_INFO_BYTES_MAX: usize = 64 << 10;

const _: () = assert!(LOG_READ_BYTES_MAX + ENTRY_BYTES_MAX < PEER_FRAME_BYTES_MAX);
const _: () = assert!(SNAPSHOT_CHUNK_BYTES_MAX * 2 < PEER_FRAME_BYTES_MAX);
const _: () = assert!(SNAPSHOT_CHUNK_BYTES_MAX >= 1 << 16, "a chunk holds the largest page");

/// Timeout of a commit or a quorum round. After it, the outcome is unknown.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Lease of a supervisor, which runs a program on one machine at a time. After it stops answering,
/// no other machine may run that program for this long. That outlasts an election, so a new leader
/// causes no restart.
pub const SUPERVISOR_LEASE: Duration = Duration::from_secs(10);

/// Longest time that a client's Open request waits until this node takes writes or another leader
/// is known. A handover of the leadership may take this long.
pub const OPEN_WAIT_MAX: Duration = Duration::from_secs(3);

/// Limit of the requests of unauthenticated callers that wait: for a password check, for newer
/// access rules, or for the rest of a refused request's body.
pub const UNAUTHENTICATED_MAX: usize = 512;

/// Longest time that a stopping node spends on handing over its leadership and its vote.
pub const HANDOVER_AT_STOP_MAX: Duration = Duration::from_secs(7);

/// Idle time after which a stopping node closes a client's connection. Until then the node answers
/// requests with "not leader". An immediate close could lose a request that has just arrived, and
/// its client would not know if the request was executed.
pub const SHUTDOWN_IDLE: Duration = Duration::from_millis(50);

/// Time within which a stopping node closes all connections.
pub const SHUTDOWN_CLOSE_MAX: Duration = Duration::from_millis(500);

/// Pause between two attempts to join a cluster.
pub const JOIN_PAUSE: Duration = Duration::from_millis(200);

/// Timeout of a starting node's checks of other nodes, such as the check of their cluster id.
pub const JOIN_CHECK_MAX: Duration = Duration::from_millis(200);

/// Timeout of one request to join. The leader may have to wait for other changes of the members
/// before it answers.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Size of all temporary files of SQLite.
pub const TEMP_BYTES_MAX: u64 = 16 << 30;

/// Limit of Raft proposals that wait for their result, over all databases.
pub const PROPOSALS_OPEN_MAX: usize = 4096;

/// Size up to which small deltas are collected in one log entry.
pub const ENTRY_GATHERED_BYTES: usize = ENTRY_BYTES_MAX / 16;

/// Timeout of a request for part of another member's copy of a database, during a repair. After the
/// timeout, the node asks a different member.
pub const REPAIR_ANSWER_MAX: Duration = Duration::from_secs(10);

/// Longest time that a leader with a damaged copy waits for another voter to take over. Without
/// one, the node stays the leader.
pub const HANDOVER_OF_DAMAGED_MAX: Duration = Duration::from_secs(3);

/// To repair its copy, another member reads a *view*: this node's database at a fixed version. The
/// node drops a view that is not read for this long.
pub const REPAIR_VIEW_IDLE_MAX: Duration = Duration::from_secs(30);

/// Most views (see `REPAIR_VIEW_IDLE_MAX`) that a node keeps open for repairs of other members.
pub const REPAIR_VIEWS_MAX: usize = 8;

/// Prepared statements that a SQLite connection keeps for reuse.
pub const CACHED_STATEMENTS_MAX: usize = 64;

/// Memory of the prepared statements that a SQLite connection keeps.
pub const CACHED_STATEMENTS_BYTES_MAX: usize = 2 << 20;

/// Default limit of the number of databases.
pub const DATABASES_MAX: u32 = 1000;

/// Database files that are open at a time, each with its file of page hashes. At most a sixteenth
/// of the process's limit of open files. Other databases are opened when they are used.
pub const BASES_OPEN_MAX: usize = 512;

/// Lower bound of the default of `limits.open_databases`.
pub const IDLE_DATABASES_MAX: usize = 128;

/// Memory that the default of `limits.open_databases` assumes for the connections of one database.
pub const OPEN_DATABASE_BYTES: u64 = 512 << 10;

/// Most databases on one page of a list.
pub const DATABASES_LISTED_MAX: usize = 10_000;

/// Idle SQLite connections that a database keeps for its readers when memory is short.
pub const IDLE_CONNECTIONS_MAX: usize = 8;

/// Idle SQLite connections kept for transactions. Many `BEGIN CONCURRENT` transactions end at once,
/// with one sync of the log.
pub const IDLE_OWN_CONNECTIONS_MAX: usize = 64;

/// Size limit of the transcript of a `BEGIN CONCURRENT` transaction: its statements and parameters,
/// kept to replay it after a conflict.
pub const TRANSCRIPT_BYTES_MAX: usize = 4 << 20;

/// Steps of SQLite's virtual machine in such a transaction. Other writers wait for its replay.
pub const TRANSCRIPT_STEPS_MAX: u64 = 10_000_000;

/// Page cache of a pooled reader, and of a session's own connection.
pub const CACHE_KIB: u32 = 2 << 10;

/// Page cache of the connection that writes, one for each database.
pub const WRITER_CACHE_KIB: u32 = 16 << 10;

/// Longest time between two checkpoints while there are changes. So even a node that is never idle
/// frees the memory and files that an earlier burst of writes took.
pub const CHECKPOINT_EVERY: Duration = Duration::from_secs(60);

/// A checkpoint starts when the page images in files reach this size, over all databases.
pub const SPILLED_BEFORE_CHECKPOINT_BYTES_MAX: u64 = 256 << 20;

/// Prepared statements of a client's connection.
pub const PREPARED_STATEMENTS_MAX: usize = 4096;

/// Size of the SQL of all prepared statements of a client's connection: twice the longest SQL text.
pub const PREPARED_BYTES_MAX: usize = 32 << 20;

/// Maximum number of sessions in the list for an operator. The sessions that block other sessions
/// the most are listed first.
pub const SESSIONS_LISTED_MAX: usize = 1000;

/// Bytes of a session's statement that an operator sees.
pub const STATEMENT_SHOWN_BYTES_MAX: usize = 200;

/// Longest wait for a session's statement to stop, after an operator has ended the session.
pub const SESSION_END_MAX: Duration = Duration::from_secs(5);

/// Requests that a client may send ahead of their answers.
pub const REQUESTS_AHEAD_MAX: usize = 64;

/// Longest wait of the long-poll request Watch. Its regular answers show that the node still runs.
pub const WATCH_WAIT_MAX: Duration = Duration::from_secs(2);

/// Largest text or blob in a row of change data capture. A larger value is replaced by its size.
pub const CHANGE_VALUE_BYTES_MAX: usize = 1 << 20;

/// Size of a recorded change above which only its small values are recorded.
pub const CHANGE_BYTES_MAX: usize = 4 << 20;

/// Default time for which a database keeps its captured changes.
pub const CHANGES_KEPT_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Default size of the captured changes that a database keeps.
pub const CHANGES_KEPT_BYTES: u64 = 256 << 20;

/// Size limit of the head of an HTTP request.
pub const HTTP_HEAD_BYTES_MAX: usize = 64 << 10;

/// Time in which a new HTTP connection must send the head of its first request.
pub const HTTP_FIRST_REQUEST_MAX: Duration = Duration::from_secs(10);

/// Time after which an unused HTTP connection is closed.
pub const HTTP_IDLE_MAX: Duration = Duration::from_secs(120);

/// Time that an HTTP request waits for a leader.
pub const HTTP_LEADER_WAIT_MAX: Duration = Duration::from_secs(5);

/// Deepest nesting of JSON in a request.
pub const JSON_DEPTH_MAX: usize = 32;

/// Limit of the Hrana (libSQL) streams that stay open between requests. One user gets 3/4.
pub const STREAMS_MAX: usize = 1000;

/// Time after which an unused Hrana stream ends.
pub const STREAM_IDLE_MAX: Duration = Duration::from_secs(10);

/// Time without a leader after which a member no longer trusts its copy of the users.
pub const RULES_AGE_MAX: Duration = Duration::from_secs(60);

/// Limit of the rows in each table of users, grants, tokens and invitations. The first three may
/// also have twice `limits.databases`.
pub const RULES_ROWS_MAX: usize = 10_000;

/// Size up to which a temporary file of SQLite stays in memory.
pub const TEMP_HEAP_BYTES_MAX: usize = 256 << 10;

/// Size up to which a rollback journal always stays in memory: old images of some 500 pages. A
/// database has one journal at a time. A larger one borrows from the memory for pages.
pub const JOURNAL_HEAP_BYTES_MAX: usize = 2 << 20;

/// After a failed snapshot transfer, the sender gets this time to read the receiver's error.
pub const SNAPSHOT_FAILURE_WAIT_MAX: Duration = Duration::from_secs(5);

/// After a snapshot transfer, the leader keeps the log entries that follow the snapshot for this
/// long, so that the follower can receive them.
pub const LOG_HELD_AFTER_TRANSFER_MAX: Duration = Duration::from_secs(15);

/// Longest time that a future voter may make no progress in catching up. Then the promotion fails.
/// The caller may retry when the member has received its snapshot.
pub const CATCH_UP_STALL_MAX: Duration = Duration::from_secs(30);

/// A client that reads nothing of its answer for this long is disconnected.
pub const WRITE_STALL_MAX: Duration = Duration::from_secs(30);
