//! Thread (*lane*) that writes the log. A *call* is a queued request to append entries, store a
//! vote, truncate or purge. The lane writes the records of each call, and then runs the call's
//! callback. A *group* is the records that share one write and one sync.
//!
//! A group never spans two segments. A group that does not fit begins the next segment: one write
//! and one sync cover the segment's header and the group. The next segment (the *spare*) is created
//! early, so that groups do not wait for it and a full disk is noticed early.
//!
//! *Invariant*: after [`start`], only this module writes segment files.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use super::end;
use super::entry::{Entry, LogCallback, LogError, LogId, LogState};
use super::front::{CloseReason, Front, LogRequest, QueuedCall};
use super::index::{IndexChange, RecordLocation};
use super::record::{Record, SEGMENT_HEADER_BYTES, SegmentHeader, push, record_bytes, seal};
use super::recover::{DIR, LogReplay, RecoveredLog, recover, segment_path};
use super::store::{LogMetrics, LogOptions};
use quire_base::planted::{Bug, planted};
use quire_disk::{Disk, DiskFile, with_descriptor};

/// A group ends when it fills this part of a segment (1/4), even if more is queued.
const SEGMENT_PART_PER_GROUP: u64 = 4;

/// On a full disk, the log opens with a segment of 1/256 of the usual size. That leaves room for
/// small records such as votes.
const SEGMENT_PART_OF_FULL_DISK: u64 = 256;

/// Usual size of a file system's block.
const BLOCK_BYTES: u64 = 4096;

/// Part of a segment (1/64) that [`Segment::zero_ahead`] fills with zeros at a time.
const SEGMENT_PART_ZEROED: u64 = 64;

struct Segment {
    number: u64,
    file: Arc<dyn DiskFile>,
    bytes: u64,
    /// End of the zeros that [`Segment::zero_ahead`] has written.
    zeroed: u64,
}

impl Segment {
    /// Writes zeros after `end`, the end of the records, if the records have passed the zeros
    /// written earlier. The first write to an allocated block changes the file system's metadata,
    /// which makes the next sync slow. The zeros are the first write to many blocks at once, so
    /// only one sync is slow.
    fn zero_ahead(&mut self, end: u64) -> io::Result<()> {
        if end <= self.zeroed {
            return Ok(());
        }
        self.zeroed = end.next_multiple_of(BLOCK_BYTES);
        let until = self.bytes.min(self.zeroed + self.bytes / SEGMENT_PART_ZEROED);
        // Writes one block at a time. The kernel caches a large write as one unit, and then each
        // small write into that unit takes longer to sync.
        while self.zeroed + BLOCK_BYTES <= until {
            self.file.write_at(&[0; BLOCK_BYTES as usize], self.zeroed)?;
            self.zeroed += BLOCK_BYTES;
        }
        Ok(())
    }
}

pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    front: Arc<Mutex<Front>>,
    metrics: Arc<LogMetrics>,
    segment: Segment,
    /// Position of the next group.
    offset: u64,
    spare: Option<Segment>,
    /// Number of the last spare segment that could not be created. Avoids repeating the warning.
    spare_failed_for: u64,
    group: u64,
    /// State of the log after all written groups. The next segment's header stores `state` and
    /// `chain`.
    state: LogState,
    /// Hash of the last written record. Each record's hash is seeded with the previous record's.
    chain: u64,
    building: Group,
    calls: Vec<QueuedCall>,
}

#[derive(Default)]
struct Group {
    /// Space for a segment header, then the records.
    buf: Vec<u8>,
    state: LogState,
    chain: u64,
    /// Changes for `Front::index`, applied after the sync. Their offsets count from the group's
    /// start.
    changes: Vec<IndexChange>,
    done: Vec<LogCallback>,
    /// Number of the last call that has all its records in this group or in earlier groups.
    call: u64,
    purges: bool,
}

/// Recovers the log and begins a new segment. All content is then durable.
pub(super) fn start(
    disk: Arc<dyn Disk>,
    options: LogOptions,
    metrics: Arc<LogMetrics>,
) -> Result<(Arc<Mutex<Front>>, Writer), LogError> {
    if !disk.exists(DIR)? {
        disk.create_dir(DIR)?;
    }
    disk.sync_dir("")?;

    let mut recovered = recover(&*disk, options.covered)?;
    end::check(&*disk, &recovered)?;

    // These segments have no valid header, and recovery has found no acknowledged record in them.
    for number in &recovered.unused {
        disk.remove(&segment_path(*number))?;
    }
    let (segment, offset) = begin_fresh(&*disk, options, &mut recovered)?;
    end::write(&*disk, segment.number, segment.bytes);
    metrics.lacks_spare.store(segment.bytes < options.segment_bytes, Ordering::Relaxed);

    // The new segment's header is durable, so no later recovery reads these segments.
    for number in &recovered.superseded {
        disk.remove(&segment_path(*number))?;
    }
    for (file, bytes) in &recovered.truncatable {
        // Frees the unused space of old segments. Otherwise each restart would waste a segment.
        if file.len()? > *bytes {
            file.set_len(*bytes)?;
        }
    }

    let RecoveredLog { replay, group, mut segments, purge_covered_to, .. } = recovered;
    let LogReplay { state, index, chain } = replay;
    segments.insert(segment.number, segment.file.clone());
    let front = Front::new(state, index, segments, options.cache_bytes_max);
    let front = Arc::new(Mutex::new(front));
    let mut writer = Writer {
        disk,
        options,
        front: front.clone(),
        metrics,
        segment,
        offset,
        spare: None,
        spare_failed_for: 0,
        // `begin_fresh` has used two numbers: `group` for its copy of the log's last group, and
        // `group + 1` for the new segment's header.
        group: group + 2,
        state,
        chain,
        building: Group::new(state, chain),
        calls: Vec::new(),
    };

    if let Some(upto) = purge_covered_to {
        tracing::warn!(
            upto = upto.index,
            "old entries of the Raft log are damaged or missing; no data is lost, because the \
             checkpoint contains their changes"
        );
        writer.building.push(&Record::Purge(upto));
        writer.end_group();
        writer.front.lock().state = writer.state;
    }
    writer.unlink_purged();
    Ok((front, writer))
}

// ANCHOR: begin_fresh
/// Copies the log's last group to the start of a new segment, because the earlier process may have
/// died before syncing that group. The segment's header is written only when the copy is durable.
/// After a crash, recovery uses the copy if the header exists, and else the original.
fn begin_fresh(
    disk: &dyn Disk,
    options: LogOptions,
    recovered: &mut RecoveredLog,
) -> Result<(Segment, u64), LogError> {
    let start = SEGMENT_HEADER_BYTES as u64;
    let number = recovered.next_segment;
    let header = SegmentHeader {
        segment: number,
        previous: recovered.previous,
        previous_end: recovered.previous_end,
        group: recovered.group + 1,
        // The copy keeps its group's number. Without one, the first group follows the header's.
        first_group: recovered.group + if recovered.last_group.is_empty() { 2 } else { 0 },
        chain: recovered.replay.chain,
        state: recovered.replay.state,
    };
    recovered.apply_last_group()?;
    let end = start + recovered.last_group.len() as u64;
    let segment =
        create_segment(disk, number, options.segment_bytes.max(end)).or_else(|error| {
            let full = error.kind() == io::ErrorKind::StorageFull;
            let (file, filled) = recovered.newest_end.as_ref().filter(|_| full).ok_or(error)?;
            // Frees the unused end of the newest segment, to make space for a small new segment.
            end::forget_end(disk)?;
            file.set_len(*filled)?;
            disk.sync_dir(DIR)?;
            create_segment(disk, number, end + options.segment_bytes / SEGMENT_PART_OF_FULL_DISK)
        })?;
    if !recovered.last_group.is_empty() {
        segment.file.write_at(&recovered.last_group, start)?;
        if !planted(Bug::LastGroupUnsynced) {
            segment.file.sync()?;
        }
    }
    segment.file.write_at(&header.encode(), 0)?;
    segment.file.sync()?;
    Ok((segment, end))
}
// ANCHOR_END: begin_fresh

/// Allocates an empty segment, and syncs the file and its directory.
fn create_segment(disk: &dyn Disk, number: u64, bytes: u64) -> io::Result<Segment> {
    let path = segment_path(number);
    let file = disk.create(&path)?;
    let made = file.allocate(bytes).and_then(|()| file.sync()).and_then(|()| disk.sync_dir(DIR));
    if let Err(error) = made {
        // Frees the space at once, as the disk may be full. If this fails, the next start removes
        // the file.
        if let Err(error) = disk.remove(&path) {
            tracing::warn!(%error, path, "cannot remove an unfinished segment");
        }
        return Err(error);
    }
    Ok(Segment { number, file, bytes, zeroed: 0 })
}

impl Group {
    fn new(state: LogState, chain: u64) -> Group {
        Group { buf: vec![0; SEGMENT_HEADER_BYTES], state, chain, ..Group::default() }
    }

    fn bytes(&self) -> u64 {
        (self.buf.len() - SEGMENT_HEADER_BYTES) as u64
    }

    fn push(&mut self, record: &Record<'_>) {
        let offset = self.bytes();
        self.chain = push(&mut self.buf, record, self.chain);
        self.state.apply(record);

        let location = RecordLocation { segment: 0, offset, bytes: self.bytes() - offset };
        self.changes.extend(IndexChange::of(record, location));
        self.purges |= matches!(record, Record::Purge(_));
    }
}

impl Writer {
    /// Writes the queued calls until the queue is empty. After a panic, queued and later calls get
    /// an error.
    pub(super) fn run_or_fail(&mut self) {
        if catch_unwind(AssertUnwindSafe(|| self.run())).is_ok() {
            return;
        }
        let ended = CloseReason::failed(&io::Error::other("its thread panicked, which is a bug"));
        tracing::error!("the writer of the Raft log panicked: this is a bug");
        self.front.lock().failed = Some(ended.clone());
        self.building.done.drain(..).for_each(|done| done(Err(ended.error())));
        self.run();
    }

    fn run(&mut self) {
        loop {
            let mut calls = std::mem::take(&mut self.calls);
            let (committed, failed) = {
                let mut front = self.front.lock();
                std::mem::swap(&mut calls, &mut front.queue);
                if let Some(last) = front.held_after.filter(|_| !front.stopped) {
                    let due = calls.partition_point(|call| call.number <= last);
                    front.queue = calls.split_off(due);
                }
                // The committed index alone is not worth a sync, except when the log stops.
                let may_write = !calls.is_empty() || front.stopped;
                let committed =
                    (may_write && front.committed_is_new).then_some(front.state.committed);
                front.committed_is_new &= committed.is_none();
                (committed, front.failed.clone())
            };
            if calls.is_empty() && committed.is_none() {
                self.calls = calls;
                return;
            }
            if let Some(failed) = failed {
                calls.drain(..).for_each(|call| (call.done)(Err(failed.error())));
            } else {
                self.write(&mut calls, committed);
            }
            self.calls = calls;
        }
    }

    /// Writes the calls from the queue in one group, or in several when they are too large.
    fn write(&mut self, calls: &mut Vec<QueuedCall>, committed: Option<Option<LogId>>) {
        if planted(Bug::VoteBeforeEntries) {
            calls.sort_by_key(|call| !matches!(call.request, LogRequest::Vote(_)));
        }
        for QueuedCall { request, done, number } in calls.drain(..) {
            match request {
                LogRequest::Append(entries) => {
                    for Entry { id, kind, payload } in entries {
                        self.make_room(record_bytes(payload.len()) as u64);
                        self.building.push(&Record::Entry { id, kind, payload: &payload });
                    }
                }
                LogRequest::Vote(vote) => self.building.push(&Record::Vote(vote)),
                LogRequest::TruncateAfter(kept) => self.building.push(&Record::TruncateAfter(kept)),
                LogRequest::Purge(upto) => self.building.push(&Record::Purge(upto)),
            }
            self.building.done.push(done);
            self.building.call = number;
            if planted(Bug::VoteBeforeEntries) {
                self.end_group();
            }
        }
        if let Some(committed) = committed {
            self.building.push(&Record::Committed(committed));
        }
        self.end_group();
    }

    /// Writes the current group and begins a new one, if a record of `bytes` would make the current
    /// group too large.
    fn make_room(&mut self, bytes: u64) {
        let bytes_max = self.options.segment_bytes / SEGMENT_PART_PER_GROUP;
        let have = self.building.bytes();
        if have > 0 && have + bytes > bytes_max {
            self.end_group();
        }
    }

    // ANCHOR: end_group
    /// Writes and syncs the group, then runs the callbacks of its calls. If the log has already
    /// failed, writes nothing and passes the error to the callbacks.
    fn end_group(&mut self) {
        // `front` is the state that this thread shares with the log's callers.
        let mut ended = self.front.lock().failed.clone();
        if ended.is_none()
            && let Err(error) = self.write_group()
        {
            tracing::error!(%error, "the Raft log cannot be written");
            ended = Some(CloseReason::failed(&error));
            self.front.lock().failed.clone_from(&ended);
        }
        let purges = std::mem::take(&mut self.building.purges);
        self.building.buf.truncate(SEGMENT_HEADER_BYTES);
        self.building.changes.clear();
        for done in self.building.done.drain(..) {
            match &ended {
                None => done(Ok(())),
                Some(ended) => done(Err(ended.error())),
            }
        }
        if ended.is_none() {
            if purges {
                self.unlink_purged();
            }
            self.make_spare();
        }
    }
    // ANCHOR_END: end_group

    fn write_group(&mut self) -> io::Result<()> {
        let bytes = self.building.bytes();
        if bytes > 0 {
            // After a purge of all entries, switch to the spare, so that this file can go.
            let Group { purges, state, .. } = self.building;
            let is_emptied = purges && state.purged == state.last && self.spare.is_some();
            if is_emptied || self.offset + bytes > self.segment.bytes {
                self.begin_segment(bytes)?;
            } else {
                let buf = &mut self.building.buf[SEGMENT_HEADER_BYTES..];
                let records = seal(buf, self.group, self.segment.number, self.offset);
                self.segment.file.write_at(buf, self.offset)?;
                if bytes < BLOCK_BYTES {
                    self.segment.zero_ahead(self.offset + bytes)?;
                }
                self.sync_group(records)?;
            }
        }
        let Group { state, chain, .. } = self.building;
        (self.state, self.chain) = (state, chain);
        let mut front = self.front.lock();
        for mut change in self.building.changes.drain(..) {
            if let IndexChange::Entry { location, .. } = &mut change {
                location.segment = self.segment.number;
                location.offset += self.offset;
            }
            front.index.change(change);
        }
        front.mark_written(self.building.call);
        self.offset += bytes;
        Ok(())
    }

    /// Continues in the next segment: writes its header, then the group.
    fn begin_segment(&mut self, group_bytes: u64) -> io::Result<()> {
        let start = SEGMENT_HEADER_BYTES as u64;
        let bytes = self.options.segment_bytes.max(start + group_bytes);
        let mut next = match self.spare.take() {
            Some(spare) => spare,
            None => {
                with_descriptor(|| create_segment(&*self.disk, self.segment.number + 1, bytes))?
            }
        };
        if next.bytes < bytes {
            next.file.allocate(bytes)?;
            next.bytes = bytes;
        }
        let header = SegmentHeader {
            segment: next.number,
            previous: self.segment.number,
            previous_end: self.offset,
            group: self.group,
            first_group: self.group,
            chain: self.chain,
            state: self.state,
        };
        self.building.buf[..SEGMENT_HEADER_BYTES].copy_from_slice(&header.encode());
        let buf = &mut self.building.buf[SEGMENT_HEADER_BYTES..];
        let records = seal(buf, self.group, next.number, start);
        next.file.write_at(&self.building.buf, 0)?;
        self.front.lock().segments.insert(next.number, next.file.clone());
        self.segment = next;
        self.offset = start;
        self.sync_group(records)?;
        end::write(&*self.disk, self.segment.number, self.segment.bytes);
        Ok(())
    }

    fn sync_group(&mut self, records: u64) -> io::Result<()> {
        let unsynced = planted(Bug::AckBeforeSync)
            || planted(Bug::VoteNotSynced) && self.building.changes.is_empty();
        let timed =
            self.metrics.on_sync.get().map(|(clock, on_sync)| (clock.monotonic(), clock, on_sync));
        if !unsynced
            && let Err(error) = self.segment.file.sync()
            && !planted(Bug::SyncErrorIgnored)
        {
            return Err(error);
        }
        if let Some((began, clock, on_sync)) = timed {
            on_sync(clock.monotonic().saturating_sub(began));
        }
        self.group += 1;
        let metrics = &self.metrics;
        metrics.groups.fetch_add(1, Ordering::Relaxed);
        metrics.records.fetch_add(records, Ordering::Relaxed);
        metrics.bytes.fetch_add(self.building.bytes(), Ordering::Relaxed);
        metrics.group_records_max.fetch_max(records, Ordering::Relaxed);
        Ok(())
    }

    /// Creates the next segment when a quarter of the current segment is full. On a full disk this
    /// is retried with each group, until the segment is needed.
    fn make_spare(&mut self) {
        // This check runs only between groups, and a group can fill a quarter of a segment. So the
        // segment may be almost half full when the spare is created.
        if self.spare.is_some() || self.offset < self.segment.bytes / SEGMENT_PART_PER_GROUP {
            return;
        }
        let number = self.segment.number + 1;
        let made = create_segment(&*self.disk, number, self.options.segment_bytes);
        self.metrics.lacks_spare.store(made.is_err(), Ordering::Relaxed);
        match made {
            Ok(spare) => self.spare = Some(spare),
            Err(error) => {
                self.metrics.spare_failures.fetch_add(1, Ordering::Relaxed);
                if self.spare_failed_for != number {
                    tracing::warn!(%error,
                        "cannot create the next segment of the Raft log; it will be tried again");
                    self.spare_failed_for = number;
                }
            }
        }
    }

    /// Removes the segments before the first kept entry. The purge is already durable.
    fn unlink_purged(&mut self) {
        let mut front = self.front.lock();
        let first = front.index.first().and_then(|index| front.index.get(index));
        let needed = first.map_or(self.segment.number, |location| location.segment);
        let kept = front.segments.split_off(&needed);
        let gone = std::mem::replace(&mut front.segments, kept);
        drop(front);
        for number in gone.keys() {
            if let Err(error) = self.disk.remove(&segment_path(*number)) {
                // The next start tries again.
                tracing::warn!(%error, segment = number, "cannot remove a purged segment");
            }
        }
    }
}
