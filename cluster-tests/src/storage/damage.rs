//! Test R4 of docs/reliability.md: a file of a stopped node is damaged. Bits or bytes change, the
//! file is truncated, or a block is replaced. The new block is zeros, data from another position,
//! or an older version of the block. Any file of the data directory can be hit, except temporary
//! files. The files of a snapshot that the node was receiving can be hit too.
//!
//! The node must refuse to start and say why, or else answer every read correctly or not at all.
//! Log records may be lost only if the damage reaches the very end of the log. Such damage looks
//! like a write that a power failure interrupted (a *torn write*). The node must not mistake a
//! damaged record for a torn write if a valid record follows.
//!
//! There are four series of cases: for a single node, one of three nodes, a follower that receives
//! a snapshot, and all three nodes (`all`). In the second and third series, a damaged node that
//! starts must end with the same database files as its peers.
//!
//! *Invariant*: the expected content of a single node is read from a copy of its undamaged
//! directory.

mod all;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quire::node::NodeError;
use quire_base::{Executor, NodeId};
use quire_disk::Disk;
use quire_fake_disk::FakeDisk;
use quire_store::log::{Log, LogOptions};
use tokio::time::timeout;

use super::cuts::{self, Run};
use super::run::{self, Bounds, ContentVerdict, Ledger, Reader};
use super::{Counts, Dice, RepeatHint, count, on_a_stopped_clock};
use crate::memory::{Trio, until};

pub use all::all_three;

/// Number of damage cases that are tried on one recorded run of a single node.
const DAMAGES_OF_A_RUN: u64 = 400;

/// Number of damage cases that are tried on one recorded run of three nodes.
const OF_THREE_OF_A_RUN: u64 = 30;

/// Time limit for the start of a node. A node that needs a peer to repair its log waits without a
/// limit of its own.
const START_MAX: Duration = Duration::from_secs(30);

/// Maximum length of the sync group that [`end_the_log`] appends. A *sync group* is a run of log
/// records that are written and synced together.
const LAST_GROUP_BYTES_MAX: u64 = 96;

/// A data directory of a stopped node.
struct Image {
    disk: FakeDisk,
    /// Maximum length of the log's last sync group. Damage to that group looks like a torn write.
    last_group_bytes_max: u64,
    /// The same directory at an earlier time.
    earlier: FakeDisk,
    bounds: Bounds,
}

#[derive(Clone, Debug)]
struct Damage {
    path: String,
    kind: &'static str,
    /// First changed byte, and the byte after the last changed one.
    from: u64,
    to: u64,
}

/// Checks `damages` cases in which a file of a single node is damaged.
pub fn alone(seed: u64, damages: u64) -> Result<Counts> {
    let mut counts = Counts::new();
    let mut done = 0;
    for number in 0.. {
        if done >= damages {
            break;
        }
        let seed = seed.wrapping_mul(1000) + number;
        let said = format!("R4 one node, run {seed}");
        let _repeat = RepeatHint(said.clone());
        let (run, images) = images(seed).context(said.clone())?;
        for nth in 0..DAMAGES_OF_A_RUN {
            if done == damages {
                break;
            }
            let dice = Dice::nth(seed, nth);
            let image = dice.pick(&images);
            let disk = image.disk.cut(quire_fake_disk::PowerCut::Keep);
            let Some(damage) = inflict(&disk, &image.earlier, &dice)? else {
                count(&mut counts, "nothing changed", 1);
                continue;
            };
            let said = format!("{said}, damage {nth}: {damage:?}");
            let _repeat = RepeatHint(said.clone());
            let end = on_a_stopped_clock(judge(&run.ledger, image, &disk, &damage));
            count(&mut counts, end.context(said)?, 1);
            count(&mut counts, damage.kind, 1);
            count(&mut counts, "damages", 1);
            done += 1;
        }
    }
    Ok(counts)
}

/// Records a run of a single node, and returns four images of its data directory. The first image
/// is taken after the clean stop, and the second after a random power cut. Each of the other two is
/// taken, by random choice, after a power cut during a checkpoint or after the clean stop.
fn images(seed: u64) -> Result<(Run, Vec<Image>)> {
    let run = on_a_stopped_clock(cuts::record_alone(seed))?;
    let disk = &run.disks[&1];
    let calls = disk.calls();
    let mut wanted = vec![calls];
    let transcript = disk.transcript();
    let published = |call: &&String| call.starts_with("Rename") && call.contains(".ckpt\"");
    for (at, _) in transcript.iter().enumerate().filter(|(_, call)| published(call)) {
        // The rename to `NAME.ckpt` commits a checkpoint. Cut soon after the rename, and again when
        // the pages are partly copied into the base.
        wanted.extend([at as u64 + 2, (at as u64 + 6).min(calls)]);
    }
    let dice = Dice::new(seed);
    let mut images = Vec::new();
    let of_a_checkpoint = [(); 2].map(|()| (*dice.pick(&wanted), true));
    for (n, ended) in
        [(calls, false), (calls - dice.below(calls / 2), false)].into_iter().chain(of_a_checkpoint)
    {
        let after = disk.after_cut(n, 1);
        let last_group_bytes_max = if ended {
            end_the_log(&after)?;
            LAST_GROUP_BYTES_MAX
        } else {
            last_write_to_the_log(&transcript[..n as usize])
        };
        let earlier = disk.after_cut(n - dice.below(n / 3), 1);
        let reads = after.cut(quire_fake_disk::PowerCut::Keep);
        let bounds = on_a_stopped_clock(what_is_there(&run.ledger, reads))?;
        images.push(Image { disk: after, last_group_bytes_max, earlier, bounds });
    }
    Ok((run, images))
}

/// Returns the length of the last write to a segment of the log.
fn last_write_to_the_log(transcript: &[String]) -> u64 {
    let (mut segments, mut bytes) = (Vec::new(), 0);
    for (call, next) in transcript.iter().zip(transcript.iter().skip(1).chain([&String::new()])) {
        let number = |text: &str, after: &str| -> Option<u64> {
            let digits = text.split_once(after)?.1;
            digits.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
        };
        if call.starts_with("Create") && call.contains("log/") {
            segments.extend(number(next, "inode: "));
        } else if number(call, "write file ").is_some_and(|file| segments.contains(&file)) {
            bytes = number(call, ": ").unwrap_or(u64::MAX);
        }
    }
    bytes
}

/// Appends a last sync group to the log. The group only repeats the vote, so it changes nothing.
fn end_the_log(disk: &FakeDisk) -> Result<()> {
    let options = LogOptions { segment_bytes: 64 << 10, ..LogOptions::default() };
    let log = Log::open(Arc::new(disk.clone()), Executor::Inline, options)?;
    if let Some(vote) = log.state().vote {
        log.save_vote(vote, Box::new(drop));
    }
    log.stop();
    Ok(())
}

/// Starts a node on `disk`, and reads which transactions it holds. The returned [`Bounds`] require
/// all these transactions, and allow no later ones.
async fn what_is_there(ledger: &Ledger, disk: FakeDisk) -> Result<Bounds> {
    let mut nodes = run::nodes_again([(1, disk)]);
    nodes.try_run(1).await?;
    let member = run::leader(&nodes).await;
    let reader = Reader::linearizable(&member);
    let found = reader.compare(ledger, &ledger.at_least_nothing()).await?;
    let chains = found[..run::CHAINS.len()].iter().map(|found| match found {
        ContentVerdict::Right(transactions) => (*transactions as usize, *transactions as usize),
        _ => (0, 0),
    });
    let chains = chains.collect();
    let set = reader.set().await?.unwrap_or_default();
    let below = set.last().map_or(0, |last| last + 1);
    reader.check_sound().await?;
    nodes.stop_all().await;
    Ok(Bounds { chains, set: (set, below) })
}

/// Changes a random file. Returns `None` if the bytes stay the same.
fn inflict(disk: &FakeDisk, earlier: &FakeDisk, dice: &Dice) -> Result<Option<Damage>> {
    inflict_on(disk, earlier, dice, &choose(disk, dice))
}

fn choose(disk: &FakeDisk, dice: &Dice) -> String {
    let mut paths = disk.paths();
    paths.retain(|path| !path.starts_with("tmp/") && !path.ends_with(".tmp"));
    // Picks a kind of file first, so the number of files of a kind does not matter. `.db` is listed
    // twice and has twice the chance.
    let kinds = ["log/", "node.toml", "checkpoint", ".ckpt", ".db", ".sum", "incoming/", ".db"];
    let kind = *dice.pick(&kinds);
    let of_kind: Vec<&String> = paths.iter().filter(|path| path.contains(kind)).collect();
    if of_kind.is_empty() { dice.pick(&paths).clone() } else { (*dice.pick(&of_kind)).clone() }
}

fn inflict_on(
    disk: &FakeDisk,
    earlier: &FakeDisk,
    dice: &Dice,
    path: &str,
) -> Result<Option<Damage>> {
    let before = disk.bytes(path)?;
    let written = before.iter().rposition(|byte| *byte != 0).map_or(0, |at| at as u64 + 1);
    // In 19 of 20 cases, aim at the written part of the file and skip the zeros at its end.
    let len = before.len() as u64;
    let within = if dice.below(20) == 0 { len } else { written };
    let at = dice.below(within.max(1));
    let block = at / 4096 * 4096;
    let kind = match dice.below(8) {
        0 | 1 => {
            disk.flip(path, at, &[1 << dice.below(8)])?;
            "one bit"
        }
        2 => {
            disk.flip(path, at, &[1 + dice.below(255) as u8])?;
            "one byte"
        }
        3 => {
            let masks = 2 + dice.below(60);
            disk.flip(path, at, &dice.bytes(masks))?;
            "several bytes"
        }
        4 => {
            disk.overwrite(path, block, &[0; 4096])?;
            "a block of zeros"
        }
        5 => {
            let mut paths = disk.paths();
            if dice.below(2) == 0 {
                paths = vec![path.to_owned()];
            }
            let from = dice.pick(&paths);
            let start = dice.below(disk.bytes(from)?.len() as u64) / 512 * 512;
            disk.misdirect((path, block), disk, (from, start), *dice.pick(&[512, 4096]))?;
            "a block from another place"
        }
        6 if earlier.exists(path)? => {
            disk.misdirect((path, block), earlier, (path, block), 4096)?;
            "an older block"
        }
        _ => {
            disk.truncate(path, at)?;
            "an early end"
        }
    };
    let after = disk.bytes(path)?;
    let differ = |at: &usize| before.get(*at) != after.get(*at);
    let Some(from) = (0..before.len()).find(differ) else { return Ok(None) };
    let to = (0..before.len()).rfind(differ).unwrap_or(from) as u64 + 1;
    Ok(Some(Damage { path: path.to_owned(), kind, from: from as u64, to }))
}

/// Starts the damaged node and returns how the test ended. A wrong answer is an error.
async fn judge(
    ledger: &Ledger,
    image: &Image,
    disk: &FakeDisk,
    damage: &Damage,
) -> Result<&'static str> {
    let mut nodes = run::nodes_again([(1, disk.clone())]);
    match timeout(START_MAX, nodes.try_run(1)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return refusal(&error),
        Err(_) => bail!("a node without peers waits for one"),
    }
    let member = run::leader(&nodes).await;
    let reader = Reader::linearizable(&member);
    let found = match reader.compare(ledger, &image.bounds).await {
        Ok(found) => found,
        Err(error) => {
            // Only damage at the end of the log may lose transactions. Even then, all transactions
            // before the damage must remain.
            let least = at_the_end(ledger, image, damage).await?.ok_or(error)?;
            let found = reader.compare(ledger, &least).await?;
            ensure!(
                !found.contains(&ContentVerdict::Damaged),
                "the end of the log is lost, and a copy is damaged"
            );
            return Ok("the end of the log, lost");
        }
    };
    let sound = reader.check_sound().await;
    nodes.stop_all().await;
    if found.contains(&ContentVerdict::Damaged) {
        return Ok("found by a read");
    }
    match sound {
        Ok(()) if disk.paths().iter().any(|path| path.starts_with("log/damaged/")) => {
            Ok("repaired by proof")
        }
        Ok(()) => Ok("no effect"),
        Err(error) if format!("{error:#}").contains("damaged") => Ok("found by the deep digest"),
        Err(error) => Err(error),
    }
}

/// Returns the bounds for a log that has lost everything from the first damaged byte on. Returns
/// `None` if the damage does not reach the log's last sync group: then nothing may be lost.
async fn at_the_end(ledger: &Ledger, image: &Image, damage: &Damage) -> Result<Option<Bounds>> {
    let cut = image.disk.cut(quire_fake_disk::PowerCut::Keep);
    let Some((path, end)) = end_of_log(&cut)? else { return Ok(None) };
    if damage.path != path || damage.to + image.last_group_bytes_max + 8 < end {
        return Ok(None);
    }
    cut.overwrite(&path, damage.from, &vec![0; (end - damage.from) as usize])?;
    let mut least = what_is_there(ledger, cut).await?;
    for (least, all) in least.chains.iter_mut().zip(&image.bounds.chains) {
        least.1 = all.1;
    }
    least.set.1 = image.bounds.set.1;
    Ok(Some(least))
}

/// Returns the last segment of the log, and the end of its data.
fn end_of_log(disk: &FakeDisk) -> Result<Option<(String, u64)>> {
    let mut head = None;
    for path in disk.paths().into_iter().filter(|path| path.ends_with(".seg")) {
        let bytes = disk.bytes(&path)?;
        if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
            head = Some((path, last as u64 + 1));
        }
    }
    Ok(head)
}

/// Returns the name of the counter for a refused start, by the kind of file that the error blames.
/// Fails if the error's message names no known kind of file, or gives no advice.
fn refusal(error: &NodeError) -> Result<&'static str> {
    let said = error.to_string();
    let about = [
        ("node.toml", "refused: node.toml"),
        ("checkpoint record", "refused: checkpoint record"),
        ("install record", "refused: install record"),
        ("Raft log", "refused: log"),
        ("the log ends before", "refused: log"),
        ("the log begins after", "refused: checkpoint record"),
    ];
    let found = about.iter().find(|(text, _)| said.contains(text)).map(|(_, about)| *about);
    let says = said.contains("remove this member") || said.contains("--accept-loss");
    ensure!(says, "it does not say what to do: {said}");
    found.with_context(|| format!("it refuses and does not say what is wrong: {said}"))
}

/// Checks `damages` cases in which a file of one of three nodes is damaged.
pub fn one_of_three(seed: u64, damages: u64) -> Result<Counts> {
    let mut counts = Counts::new();
    let mut done = 0;
    for number in 0.. {
        if done >= damages {
            break;
        }
        let seed = seed.wrapping_mul(1000) + number;
        let said = format!("R4 one of three nodes, run {seed}");
        let _repeat = RepeatHint(said.clone());
        let run = on_a_stopped_clock(cuts::record_three(seed)).context(said.clone())?;
        let bounds = run.ledger.at_end();
        for nth in 0..OF_THREE_OF_A_RUN {
            if done == damages {
                break;
            }
            let dice = Dice::nth(seed, nth);
            let disks: BTreeMap<NodeId, FakeDisk> =
                run.disks.iter().map(|(id, disk)| (*id, disk.after_cut(u64::MAX, 1))).collect();
            let hurt = 1 + dice.below(3);
            let n = run.disks[&hurt].calls();
            let earlier = run.disks[&hurt].after_cut(n - dice.below(n / 3), 1);
            let Some(damage) = inflict(&disks[&hurt], &earlier, &dice)? else { continue };
            let said = format!("{said}, damage {nth} on node {hurt}: {damage:?}");
            let _repeat = RepeatHint(said.clone());
            let nodes = run::nodes_again(disks);
            let end = on_a_stopped_clock(whole_again(nodes, hurt, &run.ledger, &bounds));
            count(&mut counts, end.context(said)?, 1);
            count(&mut counts, damage.kind, 1);
            count(&mut counts, "damages", 1);
            done += 1;
        }
    }
    Ok(counts)
}

/// Checks `damages` cases in which a follower loses power while it receives a snapshot, and a file
/// of that snapshot is then damaged.
pub fn receiving(seed: u64, damages: u64) -> Result<Counts> {
    let mut counts = Counts::new();
    let mut done = 0;
    for number in 0.. {
        if done >= damages {
            break;
        }
        let seed = seed.wrapping_mul(1000) + number;
        let said = format!("R4 a reception, run {seed}");
        let _repeat = RepeatHint(said.clone());
        let run = on_a_stopped_clock(cuts::record_reception(seed)).context(said.clone())?;
        let bounds = run.ledger.at_end();
        let moments = of_a_reception(&run.disks[&3])?;
        let mut with_record = moments.clone();
        with_record
            .retain(|at| run.disks[&3].after_cut(*at, 1).paths().iter().any(|it| it == INSTALL));
        for nth in 0..OF_THREE_OF_A_RUN {
            if done == damages {
                break;
            }
            let dice = Dice::nth(seed, nth);
            // The install record exists for a short time only, so chance alone could miss it.
            let hits_record = nth == 0;
            let at = *dice.pick(if hits_record { &with_record } else { &moments });
            let stopped = |(id, disk): (&NodeId, &FakeDisk)| {
                (*id, disk.after_cut(if *id == 3 { at } else { u64::MAX }, 1))
            };
            let disks: BTreeMap<NodeId, FakeDisk> = run.disks.iter().map(stopped).collect();
            let mut received = disks[&3].paths();
            received.retain(|path| if hits_record { path == INSTALL } else { is_received(path) });
            if received.is_empty() {
                continue;
            }
            let path = dice.pick(&received);
            let earlier = run.disks[&3].after_cut(at - dice.below(20).min(at), 1);
            let Some(damage) = inflict_on(&disks[&3], &earlier, &dice, path)? else { continue };
            let said = format!("{said}, damage {nth} after call {at}: {damage:?}");
            let _repeat = RepeatHint(said.clone());
            let nodes = run::nodes_again(disks);
            let end = on_a_stopped_clock(whole_again(nodes, 3, &run.ledger, &bounds));
            count(&mut counts, end.context(said)?, 1);
            count(&mut counts, damage.kind, 1);
            count(&mut counts, "damages", 1);
            done += 1;
        }
    }
    Ok(counts)
}

/// The record of an unfinished installation.
const INSTALL: &str = "incoming/install";

/// Returns true for a snapshot's file that does not have its final name yet, and for [`INSTALL`].
fn is_received(path: &str) -> bool {
    path.starts_with("incoming/") || path.starts_with("databases/.")
}

/// Returns the numbers of all disk calls from the first file of a received snapshot to the end of
/// the snapshot's installation.
fn of_a_reception(disk: &FakeDisk) -> Result<Vec<u64>> {
    let transcript = disk.transcript();
    let of_it = |call: &String| call.contains("incoming/") || call.contains("databases/.");
    let from = transcript.iter().position(of_it).context("nothing was received")?;
    let to = transcript.iter().rposition(of_it).unwrap_or(from);
    Ok((from as u64 + 1..=to as u64).collect())
}

/// Starts three nodes, of which `hurt` is damaged, and checks that the leader serves the right
/// content. Node `hurt` must refuse to start, or become equal to its peers. Returns the outcome.
async fn whole_again(
    mut nodes: Trio,
    hurt: NodeId,
    ledger: &Ledger,
    bounds: &Bounds,
) -> Result<&'static str> {
    for id in (1..=3).filter(|id| *id != hurt) {
        nodes.try_run(id).await.with_context(|| format!("node {id}"))?;
    }
    let started = timeout(START_MAX, nodes.try_run(hurt)).await;
    let member = run::leader(&nodes).await;
    let refused = match started {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(refusal(&error)?),
        Err(_) => bail!("node {hurt} waits, though its peers are there"),
    };
    if let Some(refused) = refused {
        Reader::linearizable(&member).compare(ledger, bounds).await?;
        nodes.stop_all().await;
        return Ok(refused);
    }
    // The damaged node gives no wrong answer, even before it notices the damage.
    let hurt_member = nodes.member(hurt).clone();
    let told = timeout(START_MAX, Reader::local(&hurt_member).compare(ledger, bounds)).await;
    let noticed = match told.context("no answer from the damaged node")? {
        Ok(found) => found.contains(&ContentVerdict::Damaged),
        // A restarted node refuses reads until it has applied its log again.
        Err(error) if format!("{error:#}").contains("has just started") => false,
        // The node may lag behind, but its answers must be right for an earlier time.
        Err(_) => {
            Reader::local(&hurt_member).compare(ledger, &ledger.at_least_nothing()).await?;
            false
        }
    };
    let whole = || {
        let stores = hurt_member.catalog().all();
        // Reads every page.
        let verified: Vec<_> = stores.iter().map(|store| store.verify().is_ok()).collect();
        verified.iter().all(|sound| *sound).then_some(verified.len())
    };
    let at_once = whole().is_some();
    until("the damaged copy to be whole", whole).await;
    run::agree(&nodes).await?;
    let member = run::leader(&nodes).await;
    Reader::linearizable(&member).compare(ledger, bounds).await?;
    same_files(&nodes).await?;
    nodes.stop_all().await;
    Ok(match (noticed, at_once) {
        (true, _) => "found by a read, repaired",
        (false, false) => "found by the deep digest, repaired",
        (false, true) => "no effect",
    })
}

/// Makes all nodes checkpoint, and checks that their database files are byte-identical.
async fn same_files(nodes: &Trio) -> Result<()> {
    let mut files: Vec<BTreeMap<String, Vec<u8>>> = Vec::new();
    for (id, node) in &nodes.nodes {
        node.member().checkpoint().await?;
        let disk = &nodes.disks[id];
        let stored = |path: &String| path.starts_with("databases/");
        let paths = disk.paths().into_iter().filter(stored);
        files.push(
            paths.map(|path| (path.clone(), disk.bytes(&path).unwrap_or_default())).collect(),
        );
    }
    for (id, other) in nodes.nodes.keys().zip(&files) {
        for (path, bytes) in &files[0] {
            ensure!(
                other.get(path) == Some(bytes),
                "{path} differs between node {id} and the first node"
            );
        }
    }
    Ok(())
}
