use std::cell::Cell;
use std::path::Path;
use std::task::Poll;
use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt as _, stream};

use quire_base::DeltaId;
use quire_store::pages::{DeltaHeader, encode_changed, encode_whole, page_hash};

use super::*;
use crate::encryption::{Identities, Recipients};
use crate::{Header, StoragePath};

const PAGE: usize = 512;

/// The pages of a version. It grows, shrinks and changes its schema. Forks differ from version 5 on.
fn pages(version: u64, fork: u8) -> Vec<u8> {
    let mut all = vec![0; PAGE * (2 + version as usize % 3)];
    all[43] = (version / 4) as u8;
    all[PAGE + version as usize] = version as u8 + if version >= 5 { fork } else { 0 };
    all
}

fn digest(pages: &[u8]) -> u128 {
    pages.chunks(PAGE).zip(1..).fold(0, |sum, (page, number)| sum ^ page_hash(number, page))
}

/// Adds the next version. Each has the time of its number, in seconds.
fn commit(batch: &mut CommitBatch, fork: u8, is_stamped: bool) {
    let base_version = batch.end.version;
    let (old, new) = (pages(base_version, fork), pages(base_version + 1, fork));
    let (mut changes, mut changed_count) = (Vec::new(), 0);
    for (at, page) in new.chunks(PAGE).enumerate() {
        changed_count += u32::from(match old.chunks(PAGE).nth(at) {
            Some(old) => encode_changed(at as u32 + 1, old, page, &mut changes),
            None => {
                encode_whole(at as u32 + 1, page, &mut changes);
                true
            }
        });
    }
    let header = DeltaHeader {
        database: 1,
        id: DeltaId { term: 1, sequence: base_version + 1 },
        parent: DeltaId { term: 1, sequence: base_version },
        base_version,
        page_count: (new.len() / PAGE) as u32,
        digest_before: digest(&old),
        digest_after: digest(&new),
        changed_count,
    };
    let mut delta = Vec::new();
    header.encode(&mut delta);
    assert!(batch.is_followed_by(&header));
    batch.push(
        &header,
        &[delta, changes].concat(),
        is_stamped.then_some(1000 * (base_version + 1)),
    );
}

async fn back_up(run: &ArchiveRun, version: u64, to: &Recipients) -> Result<String> {
    let all = pages(version, 0);
    let size = (PAGE as u32, (all.len() / PAGE) as u32);
    let header = Header::new("shop", Duration::ZERO, version, size, digest(&all));
    run.back_up(&header, 1000 * version, stream::iter([Ok(all.into())]).boxed(), to).await
}

struct Archive {
    dir: tempfile::TempDir,
    to: Recipients,
    keys: Identities,
    /// A new run begins no earlier.
    now_ms: Cell<u64>,
}

impl Archive {
    fn new(is_encrypted: bool) -> Result<Archive> {
        let (dir, (private, public)) = (tempfile::tempdir()?, Identities::generate());
        let to = Recipients::parse(&Vec::from_iter(is_encrypted.then_some(public)))?;
        std::fs::create_dir(dir.path().join("_archive"))?;
        Ok(Archive { dir, to, keys: Identities::parse(&private)?, now_ms: Cell::new(0) })
    }

    fn destination(&self) -> StoragePath {
        directory_of(&StoragePath::local(self.dir.path()), "c", 1)
    }

    fn files(&self) -> Result<Vec<std::path::PathBuf>> {
        let entries = std::fs::read_dir(self.destination().to_string())?;
        Ok(entries.map(|entry| entry.map(|it| it.path())).collect::<Result<_, _>>()?)
    }

    /// Does what a new leader does.
    async fn resume(&self) -> Result<(ArchiveRun, SegmentWriter, ArchivePosition)> {
        let listed = ArchiveListing::list(self.destination()).await?;
        if let Some(end) = listed.end().await? {
            let now_ms = end.position.time.ms.max(self.now_ms.get());
            let run = ArchiveRun::begin(&listed, RunLink::Continues(end.run), now_ms, 0);
            return Ok((
                run.clone(),
                SegmentWriter::new(run, end.database, end.file),
                end.position,
            ));
        }
        let run = ArchiveRun::begin(&listed, RunLink::Follows(listed.last_run()), 0, 0);
        let writer =
            SegmentWriter::new(run.clone(), "shop".into(), back_up(&run, 0, &self.to).await?);
        let (digest, time) = (digest(&pages(0, 0)), CommitTime { ms: 0, is_known: true });
        let (version, delta, cookie) = (0, (1, 0), [0; 4]);
        Ok((
            run,
            writer,
            ArchivePosition {
                version,
                digest,
                delta,
                page_size: PAGE,
                cookie,
                time,
                index: 0,
                replay: 0,
            },
        ))
    }

    /// Writes two commits in each segment, and a backup of version 8.
    async fn write_to(&self, last: u64) -> Result<()> {
        let (run, mut writer, mut at) = self.resume().await?;
        while at.version < last {
            let mut batch = CommitBatch::after(at);
            (0..2).for_each(|_| commit(&mut batch, 0, true));
            at = batch.end;
            writer.append(batch, &self.to).await?;
            writer.merge(&self.to).await?;
            if at.version == 8 {
                back_up(&run, 8, &self.to).await?;
            }
        }
        Ok(())
    }

    async fn timelines(&self) -> Result<Vec<Timeline>> {
        timelines_of_shop(self.dir.path()).await
    }

    async fn restore(&self, as_of: AsOf) -> Result<Vec<u8>> {
        let timelines = self.timelines().await?;
        let choice = select(&timelines, &shop_at(as_of), &self.keys).await?;
        let rebuilt = rebuild(choice.timeline, choice.version, &self.keys, self.dir.path()).await?;
        Ok(std::fs::read(rebuilt.file.path())?)
    }

    async fn refusal(&self, as_of: AsOf) -> String {
        format!("{:#}", self.restore(as_of).await.map(drop).unwrap_err())
    }

    async fn faults(&self) -> Result<Vec<String>> {
        Ok(verify(&mut self.timelines().await?[0], &self.keys, self.dir.path()).await?.0)
    }
}

async fn timelines_of_shop(directory: &Path) -> Result<Vec<Timeline>> {
    Ok(ArchiveSurvey::read(&StoragePath::local(directory), Some("shop"))
        .await?
        .require_directories()?
        .timelines)
}

fn shop_at(as_of: AsOf) -> VersionQuery<'static> {
    VersionQuery {
        database: "shop",
        as_of,
        from_cluster: None,
        timelines: &[],
        own: None,
        is_own_meant: false,
        accepts_off: false,
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// A file appears whole or not at all. So a power cut is an end of the writer between two steps.
#[test]
fn a_power_cut_at_each_step_loses_nothing() -> Result<()> {
    for steps in 0.. {
        let (archive, mut left) = (Archive::new(false)?, steps);
        let mut work = Box::pin(async {
            archive.write_to(12).await?;
            ArchiveListing::expire(archive.destination(), 12_000, 3000).await.map(drop)
        });
        // The end of a runtime waits for the step that has begun.
        let is_done = runtime().block_on(std::future::poll_fn(|context| {
            match work.as_mut().poll(context) {
                Poll::Ready(done) => Poll::Ready(done.map(|()| true)),
                Poll::Pending if left == 0 => Poll::Ready(Ok(false)),
                Poll::Pending => {
                    left -= 1;
                    Poll::Pending
                }
            }
        }))?;
        drop(work);
        runtime().block_on(async {
            let has_begun_expiry =
                archive.timelines().await?.iter().any(|it| it.last_version() == 12);
            archive.write_to(14).await?;
            for version in if has_begun_expiry { 8 } else { 0 }..=14 {
                assert_eq!(archive.restore(AsOf::Version(version)).await?, pages(version, 0));
            }
            assert_eq!(archive.faults().await?, [""; 0], "after {steps} steps");
            anyhow::Ok(())
        })?;
        if is_done {
            assert!(steps > 20);
            break;
        }
    }
    Ok(())
}

#[test]
fn merged_files_keep_each_commit_and_its_time() -> Result<()> {
    runtime().block_on(async {
        for is_encrypted in [false, true] {
            let archive = Archive::new(is_encrypted)?;
            archive.write_to(24).await?;
            assert!(archive.files()?.len() <= 4, "{:?}", archive.files()?);
            for version in 0..24 {
                for ms in [0, 999] {
                    assert_eq!(
                        archive.restore(AsOf::Time(1000 * version + ms)).await?,
                        pages(version, 0)
                    );
                }
            }
            assert!(archive.refusal(AsOf::Time(25_000)).await.contains("to version 24 at"));
            let commits =
                report(&archive.timelines().await?).await?.commits.into_iter().map(|it| it.commit);
            let changes: Vec<_> =
                commits.filter(|it| it.changes_schema).map(|it| it.version).collect();
            assert_eq!(changes, [4, 8, 12, 16, 20, 24]);
        }
        Ok(())
    })
}

#[test]
fn a_damaged_cut_or_missing_file_is_named() -> Result<()> {
    runtime().block_on(async {
        for is_encrypted in [false, true] {
            let mut archive = Archive::new(is_encrypted)?;
            for last in [2, 4, 6] {
                archive.write_to(last).await?;
            }
            let file =
                archive.files()?.into_iter().find(|it| it.to_string_lossy().contains("_2_4_"));
            let (file, whole) = file.map(|it| (it.clone(), std::fs::read(it).unwrap())).unwrap();
            let name = file.file_name().unwrap().to_str().unwrap();
            let flipped = |at: usize| [&whole[..at], &[!whole[at]], &whole[at + 1..]].concat();
            let end = whole.len();
            for bytes in [
                Some(flipped(60)),
                Some(flipped(end - 9)),
                Some(whole[..end - 1].into()),
                Some(vec![]),
                None,
            ] {
                bytes
                    .map_or_else(|| std::fs::remove_file(&file), |it| std::fs::write(&file, it))?;
                let said = archive.refusal(AsOf::Latest).await;
                assert!(said.contains(name) && said.ends_with("can be reached is 2"), "{said}");
                assert!(archive.faults().await?[0].contains(name));
                assert_eq!(archive.restore(AsOf::Version(2)).await?, pages(2, 0));
            }
            archive.keys = Identities::default();
            let opened = archive.restore(AsOf::Version(2)).await;
            assert_eq!(opened.is_err_and(|it| it.to_string().contains("--identity")), is_encrypted);
        }
        Ok(())
    })
}

#[test]
fn a_damaged_backup_gives_way_to_the_one_before() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(false)?;
        archive.write_to(10).await?;
        let backup = archive.files()?.into_iter().find(|it| it.to_string_lossy().contains("_8_8_"));
        std::fs::write(backup.unwrap(), "nothing")?;
        assert_eq!(archive.restore(AsOf::Latest).await?, pages(10, 0));
        assert_eq!(archive.faults().await?.len(), 1);
        Ok(())
    })
}

/// A deposed leader repeats commits. A copy of the cluster makes other ones.
#[test]
fn an_overlap_is_one_timeline_and_a_fork_is_two() -> Result<()> {
    runtime().block_on(async {
        for (fork, count, timelines) in [(0, 2, 1), (1, 10, 2)] {
            let archive = Archive::new(false)?;
            archive.write_to(2).await?;
            archive.write_to(4).await?;
            let (_, mut old, at) = archive.resume().await?;
            let mut batch = CommitBatch::after(at);
            batch.advance_time(4000);
            old.append(batch, &archive.to).await?;
            // The next leader begins after the commits that the deposed one repeats.
            archive.now_ms.set(6000);
            archive.write_to(14).await?;
            let mut batch = CommitBatch::after(at);
            (0..count).for_each(|_| commit(&mut batch, fork, true));
            old.append(batch, &archive.to).await?;

            assert_eq!(archive.timelines().await?.len(), timelines);
            assert_eq!(archive.restore(AsOf::Version(3)).await?, pages(3, 0));
            if fork == 0 {
                assert_eq!(archive.restore(AsOf::Time(5500)).await?, pages(5, 0));
                continue;
            }
            assert!(archive.refusal(AsOf::Time(5500)).await.contains("fits several histories"));
            ArchiveListing::expire(archive.destination(), 1_000_000, 1000).await?;
            for (timeline, fork) in archive.timelines().await?.iter().zip([1, 0]) {
                let rebuilt = rebuild(timeline, 14, &archive.keys, archive.dir.path()).await?;
                assert_eq!(std::fs::read(rebuilt.file.path())?, pages(14, fork));
            }
        }
        Ok(())
    })
}

/// Two copies of a cluster start from one version, and have the same terms. The files of the one
/// that writes more end at other versions, and a wrong clock has dated its run far ahead.
#[test]
fn a_fork_is_found_without_a_clock_and_without_a_key() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(true)?;
        archive.write_to(4).await?;
        let listed = ArchiveListing::list(archive.destination()).await?;
        let (_, mut first, at) = archive.resume().await?;
        let run = ArchiveRun::begin(&listed, RunLink::Continues(listed.last_run()), 9_000_000, 0);
        let mut second = SegmentWriter::new(run, "shop".into(), String::new());

        let mut batch = CommitBatch::after(at);
        batch.advance_time(5300);
        commit(&mut batch, 1, false);
        first.append(batch, &archive.to).await?;
        let mut batch = CommitBatch::after(at);
        (0..3).for_each(|_| commit(&mut batch, 0, true));
        second.append(batch, &archive.to).await?;

        assert!(archive.refusal(AsOf::Latest).await.contains("two copies of the cluster"));
        Ok(())
    })
}

/// The clock is corrected, and then an idle database is renamed. Its newest file has neither the
/// highest version alone nor the latest time.
#[test]
fn the_last_name_does_not_depend_on_a_clock() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(false)?;
        archive.write_to(2).await?;
        let (_, mut writer, mut at) = archive.resume().await?;
        for (ms, name) in [(9_000_000, "shop"), (3000, "shop"), (4000, "store")] {
            let mut batch = CommitBatch::after(at);
            batch.advance_time(ms);
            at = batch.end;
            writer.rename(name.into());
            writer.append(batch, &archive.to).await?;
        }
        assert_eq!(archive.timelines().await?[0].database(), "store");

        // The next leader resumes from that file, and makes no fork.
        archive.write_to(6).await?;
        assert_eq!(archive.timelines().await?.len(), 1);
        Ok(())
    })
}

#[test]
fn the_stored_manifest_of_a_restored_cluster_says_what_it_continues() -> Result<()> {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster-tests/data/facts");
    let text = std::fs::read_to_string(sample.join("restored.json"))?;
    let manifest: Manifest = serde_json::from_str(&text)?;

    assert_eq!(manifest.restored_from[0].cluster, "3af0bf3e3249e19a");
    let known = manifest.databases.iter().map(|it| (it.lineage.as_deref(), it.is_empty));
    assert_eq!(Vec::from_iter(known), [(Some("3af0bf3e3249e19a-4"), false), (None, true)]);
    assert_eq!(serde_json::to_string(&manifest)?, text);
    Ok(())
}

/// The sample has format 1. A later leader adds to it, and forgets no dropped database.
#[test]
fn the_stored_manifest_opens_and_is_inherited() -> Result<()> {
    const CLUSTER: &str = "5c0e1a7b9d3f2468";
    let name = format!("_archive/{CLUSTER}-0a1b2-facts.json");
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster-tests/data/facts");
    let dir = tempfile::tempdir()?;
    std::fs::create_dir(dir.path().join("_archive"))?;
    std::fs::copy(samples.join(&name), dir.path().join(&name))?;
    let destination = StoragePath::local(dir.path());

    runtime().block_on(async {
        let stored = Manifest::read_all(&destination, CLUSTER).await?.remove(0);
        assert_eq!(stored.name.as_deref(), Some("production"));
        assert!(stored.descends_from("0f1e2d3c4b5a6978"));

        let mut manifest = Manifest::new(CLUSTER);
        manifest.leaders = stored.leaders;
        manifest.leaders.push(LeaderRecord {
            token: 7,
            first_index: stored.next_index,
            since_ms: 8000,
        });
        manifest.observe([(21, "store".into()), (40, "books".into())].into(), 9000);
        assert_eq!(manifest.publish(&destination).await?, []);
        assert!(!dir.path().join(&name).exists(), "the file of the earlier leader stays");
        let known = Manifest::read_all(&destination, CLUSTER).await?.remove(0).databases;
        assert_eq!(known[2].keep_ms, Some(86_400_000));
        assert_eq!(known[2].earlier_names, ["shop"]);
        let known: Vec<_> = known
            .iter()
            .map(|it| (it.name.as_str(), it.origin, it.since_ms, it.until_ms))
            .collect();
        let expected = [
            ("shop", Some(DatabaseOrigin::Created), 0, Some(2250)),
            ("_quire", None, 0, Some(9000)),
            ("store", Some(DatabaseOrigin::Imported), 2000, None),
            ("books", None, 5000, None),
        ];
        assert_eq!(known, expected);

        std::fs::write(dir.path().join(&name), r#"{"format": 2}"#)?;
        let survey = ArchiveSurvey::read(&destination, None).await?;
        assert!(survey.unreadable_manifests[CLUSTER].to_string().contains("newer version"));
        Ok(())
    })
}

#[test]
fn expiry_keeps_a_backup_before_the_kept_time_and_distrusts_a_clock() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(false)?;
        for last in [4, 8, 12] {
            archive.write_to(last).await?;
        }
        // This machine is 1,000 years ahead, and keeps 500.
        let year = 365 * 86_400_000;
        ArchiveListing::expire(archive.destination(), 1000 * year, 500 * year).await?;
        ArchiveListing::expire(archive.destination(), 12_000, 5000).await?;
        assert_eq!(archive.restore(AsOf::Version(0)).await?, pages(0, 0));
        ArchiveListing::expire(archive.destination(), 1_000_000, 1000).await?;
        assert!(archive.refusal(AsOf::Version(7)).await.contains("from version 8 at"));
        assert_eq!(archive.restore(AsOf::Latest).await?, pages(12, 0));

        let (_, writer, at) = archive.resume().await?;
        writer.append_last(&CommitBatch::after(at), &archive.to).await?;
        ArchiveListing::expire(archive.destination(), 1_000_000, 1000).await?;
        assert!(!archive.destination().is_directory().await?, "a dropped database expires");
        Ok(())
    })
}

#[test]
fn only_a_clusters_own_empty_directories_are_removed() -> Result<()> {
    runtime().block_on(async {
        let dir = tempfile::tempdir()?;
        let archive = StoragePath::local(dir.path());
        let directories = [("ab", 1), ("ab", 2), ("cd", 1)];
        let [empty, used, foreign] = directories.map(|(of, id)| directory_of(&archive, of, id));
        for directory in [&empty, &used, &foreign] {
            std::fs::create_dir_all(directory.to_string())?;
        }
        used.join("file").put(vec![1]).await?;

        remove_empty_directories(&archive, "ab").await?;
        assert!(!empty.is_directory().await?);
        assert!(used.is_directory().await? && foreign.is_directory().await?);
        Ok(())
    })
}

/// The storage goes away after the archiver has checked the mark.
#[test]
fn only_a_new_mark_writes_to_an_empty_mount_point() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(false)?;
        let destination = StoragePath::local(archive.dir.path());
        let (_, mut writer, at) = archive.resume().await?;
        std::fs::remove_dir_all(archive.dir.path().join("_archive"))?;

        let mut batch = CommitBatch::after(at);
        commit(&mut batch, 0, true);
        assert!(writer.append(batch, &archive.to).await.is_err());
        assert!(archive.resume().await.is_err(), "a backup");
        assert!(renew_mark(&destination).await.is_err());
        assert_eq!(std::fs::read_dir(archive.dir.path())?.count(), 0);

        assert!(mark(&destination).await?);
        archive.resume().await.map(drop)
    })
}

#[test]
fn a_time_among_commits_without_stamps_is_refused() -> Result<()> {
    runtime().block_on(async {
        let archive = Archive::new(false)?;
        let (_, mut writer, at) = archive.resume().await?;
        let mut batch = CommitBatch::after(at);
        [true, true, false, true, true].into_iter().for_each(|it| commit(&mut batch, 0, it));
        writer.append(batch, &archive.to).await?;
        assert!(archive.refusal(AsOf::Time(2500)).await.contains("version 3 have no time"));
        assert_eq!(archive.restore(AsOf::Time(1500)).await?, pages(1, 0));
        assert_eq!(archive.restore(AsOf::Time(4500)).await?, pages(4, 0));
        Ok(())
    })
}

/// The sample has format 1, plain and encrypted. Later releases must read it.
#[test]
fn the_stored_sample_opens() -> Result<()> {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster-tests/data/history");
    let keys = Identities::parse(&std::fs::read_to_string(samples.join("sample.key"))?)?;
    runtime().block_on(async {
        let timelines = timelines_of_shop(&samples).await?;
        let scratch = tempfile::tempdir()?;
        let choice = select(&timelines, &shop_at(AsOf::Latest), &keys).await?;
        let rebuilt = rebuild(choice.timeline, choice.version, &keys, scratch.path()).await?;
        assert_eq!((rebuilt.version, rebuilt.digest), (3, SAMPLE_DIGEST));
        Ok(())
    })
}

const SAMPLE_DIGEST: u128 = 0x997ab19255d3d0e8b9ec2f2c93f13371;
