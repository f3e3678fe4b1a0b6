//! Random histories in one destination, made by real clusters. Each restore gives the rows that a
//! model expects, or refuses and names the cause. It must not refuse where only one history fits.
//!
//! `QUIRE_TEST_SEED=N` repeats one history.

use std::collections::{BTreeMap, BTreeSet};

use cluster_tests::tier::size;
use quire_base::{Randomness as _, SplitMix};

use super::settings::change_key;
use super::*;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Each refusal names one of these.
const CAUSES: [&str; 9] = [
    "fits several histories",
    "archives of several clusters",
    "is missing",
    "does not have",
    "has no archive",
    "fits only",
    "has no file of it",
    "before the start of its archive",
    "in a gap",
];

/// No row is written twice, so the rows tell each state from all others.
type Rows = Vec<i64>;
type State = BTreeMap<&'static str, Rows>;

#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    Rename,
    Drop,
    Replace,
    Duplicate,
    Restore,
    OffAndOn,
    Restart,
    Copy,
    Recover,
    NewKey,
    MoveClock,
    RemoveFile,
    NoteTime,
    BackUp,
}

const STEPS: [Step; 22] = {
    use Step::*;
    [
        Write, Write, Write, Write, Rename, Drop, Drop, Replace, Restore, OffAndOn, Restart, Copy,
        Recover, NewKey, MoveClock, MoveClock, RemoveFile, NoteTime, NoteTime, Duplicate, BackUp,
        BackUp,
    ]
};

struct World {
    random: SplitMix,
    cluster: Cluster,
    clock: Clock,
    destination: String,
    identity: String,
    next_row: i64,

    living: State,
    /// Each state that any database has had.
    existed: BTreeSet<Rows>,
    times: Vec<(String, State)>,
    /// The last names of the dropped and replaced databases.
    dropped: BTreeSet<&'static str>,
    /// Those of them that a client has created again. Two histories fit each.
    reused: BTreeSet<&'static str>,
    /// Those of them that a rename has given away. A recovered cluster does not know of that rename.
    renamed_in: BTreeSet<&'static str>,
    is_clock_wrong: bool,
    has_clock_stepped: bool,
    /// A commit has the time that the clock showed. One that was behind can pass for an earlier one.
    was_clock_behind: bool,
    has_fork: bool,
    has_lost_files: bool,
}

fn read_rows(file: &str) -> Result<Rows> {
    let connection = rusqlite::Connection::open(file)?;
    let mut query = connection.prepare("SELECT n FROM t ORDER BY rowid")?;
    Ok(query.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
}

impl World {
    async fn new(seed: u64) -> Result<World> {
        let clock = Clock::new()?;
        let cluster = Cluster::start_with(clock.options()).await?;
        let identity = cluster.scratch("identity");
        run(&cluster, &format!("backup keygen {identity}"))?;
        Ok(World {
            random: SplitMix::new(seed),
            destination: cluster.scratch("place"),
            cluster,
            clock,
            identity,
            next_row: 0,
            living: State::new(),
            existed: BTreeSet::new(),
            times: Vec::new(),
            dropped: BTreeSet::new(),
            reused: BTreeSet::new(),
            renamed_in: BTreeSet::new(),
            is_clock_wrong: false,
            has_clock_stepped: false,
            was_clock_behind: false,
            has_fork: false,
            has_lost_files: false,
        })
    }

    fn below(&self, count: usize) -> usize {
        (self.random.next_u64() % count as u64) as usize
    }

    fn new_row(&mut self) -> i64 {
        self.next_row += 1;
        self.next_row
    }

    fn set(&mut self, name: &'static str, rows: Rows) {
        self.existed.insert(rows.clone());
        self.living.insert(name, rows);
    }

    /// Notes that an operator has put a database in the place of `name`.
    fn replace(&mut self, name: &'static str, rows: Rows) {
        if self.living.contains_key(name) {
            self.dropped.insert(name);
        }
        self.reused.remove(name);
        self.renamed_in.remove(name);
        self.set(name, rows);
    }

    fn archive(&self, name: &str) -> Result<()> {
        run(&self.cluster, &format!("archive on {name} {}", self.destination)).map(drop)
    }

    async fn write(&mut self, name: &'static str) -> Result<()> {
        let row = self.new_row();
        let mut rows = self.living.get(name).cloned().unwrap_or_default();
        if rows.is_empty() {
            let sql = format!("CREATE TABLE t AS SELECT {row} AS n");
            self.cluster.client()?.database(name).execute(&sql, ()).await?;
            self.archive(name)?;
            self.reused.extend(self.dropped.get(name).copied());
        } else {
            insert(&self.cluster, name, [row]).await?;
        }
        rows.push(row);
        self.set(name, rows);
        Ok(())
    }

    /// Imports a file in the place of `name`.
    fn import(&mut self, name: &'static str, rows: Rows) -> Result<()> {
        let file = self.cluster.scratch("import.db");
        let _ = fs::remove_file(&file);
        let inserts: String = rows.iter().map(|n| format!("INSERT INTO t VALUES({n});")).collect();
        rusqlite::Connection::open(&file)?.execute_batch(&format!("{TABLE}; {inserts}"))?;
        run(&self.cluster, &format!("import --replace {name} {file}"))?;
        self.archive(name)?;
        self.replace(name, rows);
        Ok(())
    }

    /// A copy of the cluster writes to `name`, and so does the original.
    async fn fork(&mut self, name: &'static str) -> Result<()> {
        let copy = start_copy(&mut self.cluster).await?;
        self.is_clock_wrong = false;
        self.write(name).await?;
        settle(&self.cluster).await?;

        let mut theirs = rows(&copy, name).await?;
        for _ in 0..=self.below(3) {
            let row = self.new_row();
            insert(&copy, name, [row]).await?;
            theirs.push(row);
            self.existed.insert(theirs.clone());
        }
        // The copy also changes the databases that the original leaves alone.
        for other in NAMES.into_iter().filter(|it| *it != name) {
            let Some(mut theirs) = self.living.get(other).cloned() else { continue };
            if self.below(2) == 0 {
                run(&copy, &format!("database drop {other}"))?;
            } else {
                theirs.push(self.new_row());
                insert(&copy, other, theirs.last().copied()).await?;
                self.existed.insert(theirs);
            }
        }
        self.has_fork = true;
        settle(&copy).await
    }

    /// Removes a backup, or a segment that later commits follow. No restore can tell that the last
    /// file of a timeline is gone.
    fn remove_file(&mut self) -> Result<()> {
        let all = files(&self.destination)?;
        let field = |file: &Path, at: usize| {
            let name = file.file_name()?.to_str()?;
            Some(name.split('_').nth(at)?.to_owned())
        };
        let version = |file: &Path| field(file, 3)?.parse::<u64>().ok();
        let is_followed = |file: &&PathBuf| {
            let mut run = all
                .iter()
                .filter(|it| it.parent() == file.parent() && field(it, 0) == field(file, 0));
            file.to_string_lossy().contains(".db.") || run.any(|it| version(it) > version(file))
        };
        let possible: Vec<&PathBuf> = all.iter().filter(is_followed).collect();
        self.has_lost_files = true;
        // The leader may have merged it meanwhile.
        let _ = fs::remove_file(possible[self.below(possible.len())]);
        Ok(())
    }

    async fn take(&mut self, step: Step, name: &'static str) -> Result<()> {
        let other = NAMES[self.below(NAMES.len())];
        let exists = self.living.contains_key(name);
        match step {
            Step::Rename if exists && !self.living.contains_key(other) => {
                run(&self.cluster, &format!("database rename {name} {other}"))?;
                let rows = self.living.remove(name).context("a database")?;
                self.replace(other, rows);
                self.renamed_in.extend(self.dropped.get(other).copied());
            }
            Step::Duplicate if exists && !self.living.contains_key(other) => {
                run(&self.cluster, &format!("database copy {name} {other}"))?;
                self.archive(other)?;
                self.replace(other, self.living[name].clone());
            }
            Step::Drop if exists => {
                run(&self.cluster, &format!("database drop {name}"))?;
                self.living.remove(name);
                self.dropped.insert(name);
            }
            Step::Replace => {
                let rows = vec![self.new_row()];
                self.import(name, rows)?;
            }
            Step::Restore if exists => {
                let (destination, identity) = (&self.destination, &self.identity);
                let restore =
                    format!("restore {name} {destination} --as-of latest --identity {identity}");
                let output =
                    at_control(&self.cluster, &format!("{restore} --into {other} --replace"))?;
                if output.status.success() {
                    self.archive(other)?;
                    self.replace(other, self.living[name].clone());
                    assert_eq!(rows(&self.cluster, other).await?, self.living[other]);
                }
            }
            Step::OffAndOn if exists => {
                run(&self.cluster, &format!("archive off {name}"))?;
                let row = self.new_row();
                insert(&self.cluster, name, [row]).await?;
                self.set(name, [&self.living[name][..], &[row]].concat());
                self.archive(name)?;
            }
            Step::Restart => {
                self.cluster.kill(1)?;
                restart(&mut self.cluster).await?;
                self.is_clock_wrong = false;
            }
            Step::Copy if exists && !self.has_fork => self.fork(name).await?,
            Step::Recover => {
                recover(&mut self.cluster).await?;
                self.reused.append(&mut self.renamed_in);
                self.is_clock_wrong = false;
            }
            Step::NewKey => drop(change_key(&self.cluster, &self.identity)?),
            Step::MoveClock => {
                let error = ["day-ahead", "day-ahead", "day-behind"][self.below(3)];
                self.is_clock_wrong = !self.is_clock_wrong;
                self.has_clock_stepped = true;
                self.was_clock_behind |= self.is_clock_wrong && error == "day-behind";
                self.clock.set(&self.cluster, self.is_clock_wrong.then_some(error))?;
            }
            Step::BackUp => {
                drop(run(&self.cluster, &format!("backup --all {}", self.destination))?)
            }
            Step::RemoveFile => self.remove_file()?,
            Step::NoteTime if !self.is_clock_wrong => {
                self.times.push((moment().await, self.living.clone()));
            }
            _ => self.write(name).await?,
        }
        settle(&self.cluster).await
    }

    /// Restores one database into a file, without a cluster.
    fn restore_file(&self, name: &str, flags: &str) -> Result<Output> {
        let World { cluster, destination, identity, .. } = self;
        let file = cluster.scratch("restored.db");
        let _ = fs::remove_file(&file);
        let words =
            format!("restore {name} {destination} {flags} --identity {identity} --file {file}");
        let mut command = Command::new(program()?);
        Ok(command.args(words.split(' ')).args(["--server", "127.0.0.1:1"]).output()?)
    }

    /// Returns the rows of one restored database, or what was said.
    fn restore(&self, name: &str, flags: &str) -> Result<Result<Rows, String>> {
        let output = self.restore_file(name, flags)?;
        let file = self.cluster.scratch("restored.db");
        if output.status.success() {
            return Ok(Ok(read_rows(&file)?));
        }

        let words = format!("{name} {flags}");
        let said = said(&output);
        ensure!(CAUSES.iter().any(|cause| said.contains(cause)), "{words}: no cause: {said}");
        ensure!(!Path::new(&file).exists(), "{words}: a refusal has written the file");
        Ok(Err(said))
    }

    fn may_refuse(&self, as_of: &str) -> bool {
        self.has_fork || self.has_lost_files || (self.has_clock_stepped && as_of != "latest")
    }

    fn is_right(&self, as_of: &str, found: &Rows, expected: &Rows) -> bool {
        let is_exact = as_of == "latest" || !self.was_clock_behind;
        if is_exact { found == expected } else { self.existed.contains(found) }
    }

    fn check_one(&self, name: &str, as_of: &str, expected: &Rows) -> Result<()> {
        let said = match self.restore(name, &format!("--as-of {as_of}"))? {
            Ok(found) => {
                let is_right = self.is_right(as_of, &found, expected);
                ensure!(is_right, "{name} at {as_of} has {found:?}, not {expected:?}");
                return Ok(());
            }
            Err(said) => said,
        };
        let is_reused = as_of == "latest" && self.reused.contains(name);
        ensure!(self.may_refuse(as_of) || is_reused, "{name} at {as_of} is refused: {said}");

        // Each listed reading can be restored with its flags, and the expected one is among them.
        let mut readings = Vec::new();
        for (flags, _) in options(&said) {
            match self.restore(name, flags)? {
                Ok(found) => readings.push(found),
                Err(said) => ensure!(self.has_lost_files, "{name} {flags} is refused: {said}"),
            }
        }
        ensure!(readings.iter().all(|it| self.existed.contains(it)), "{readings:?}: {said}");
        let is_listed = readings.contains(expected) || as_of != "latest" || self.has_lost_files;
        ensure!(is_listed, "{name}: {expected:?} is not among {readings:?}: {said}");
        Ok(())
    }

    /// Returns the flag for the copy of the cluster whose leader began last, which is the original.
    fn choose_original(&self, all: &str, new: &Cluster) -> Result<String> {
        let said = said(&at_control(new, &format!("{all} --dry-run"))?);
        let copies = options(&said).into_iter().filter(|(flag, _)| flag.contains("-copy-"));
        let last = copies.max_by_key(|(_, what)| what.split_once("began at").map(|it| it.1));
        Ok(last.filter(|_| !self.has_clock_stepped).map_or("", |it| it.0).to_owned())
    }

    /// Turns an archive off before a last write. No restore may then give the rows without it, and
    /// not warn.
    async fn check_stale(&mut self) -> Result<()> {
        let Some(name) = self.living.keys().next().copied() else { return Ok(()) };
        restart(&mut self.cluster).await?;
        run(&self.cluster, &format!("archive off {name}"))?;
        let row = self.new_row();
        insert(&self.cluster, name, [row]).await?;
        self.cluster.kill(1)?;

        let output = self.restore_file(name, "--as-of latest")?;
        let has_warned = said(&output).contains("may be outdated");
        ensure!(!output.status.success() || has_warned, "{name} lacks {row}: {output:?}");
        Ok(())
    }

    /// No form of `restore` without `--replace` takes a client's row. Leaves `new` empty.
    async fn check_written_stays(&self, new: &Cluster, name: &str, restore: &str) -> Result<()> {
        create(new, name, [-1]).await?;
        for flag in ["", "--only-missing"] {
            let output = at_control(new, &format!("{restore} {flag}"))?;
            assert_eq!(rows(new, name).await?, [-1], "{flag}: {output:?}");
        }
        for name in databases(new).await? {
            new.client()?.drop_database(&name).await?;
        }
        Ok(())
    }

    async fn check_all(&self, new: &Cluster, as_of: &str, expected: &State) -> Result<()> {
        for name in databases(new).await? {
            new.client()?.drop_database(&name).await?;
        }
        let World { destination, identity, .. } = self;
        let all = format!(
            "restore --all {destination} --as-of {as_of} --identity {identity} --no-archives"
        );
        let copy = if self.has_fork { self.choose_original(&all, new)? } else { String::new() };
        if let Some(name) = expected.keys().next() {
            self.check_written_stays(new, name, &format!("{all} {copy}")).await?;
            // A client comes back before the restore.
            ensure!(rows(new, name).await.is_err());
        }
        let output = at_control(new, &format!("{all} {copy}"))?;
        let said = said(&output);
        let mut back = Vec::new();
        for name in databases(new).await? {
            back.extend(rows(new, &name).await.is_ok().then_some(name));
        }

        if !output.status.success() {
            let is_reused = as_of == "latest" && expected.keys().any(|it| self.reused.contains(it));
            ensure!(self.may_refuse(as_of) || is_reused, "--all at {as_of} is refused: {said}");
            ensure!(CAUSES.iter().any(|cause| said.contains(cause)), "no cause: {said}");
        }
        if said.contains("nothing was changed") {
            ensure!(back.is_empty() && self.may_refuse(as_of), "{back:?}: {said}");
            return Ok(());
        }
        if as_of != "latest" && self.was_clock_behind {
            return Ok(());
        }

        let mut missing = 0;
        for (name, rows_then) in expected {
            if back.iter().any(|it| it == name) {
                let found = rows(new, name).await?;
                ensure!(
                    found == *rows_then,
                    "{name} at {as_of}: {found:?}, not {rows_then:?}: {said}"
                );
            } else {
                let is_reused = as_of == "latest" && self.reused.contains(name);
                ensure!(self.may_refuse(as_of) || is_reused, "{name} is not back: {said}");
                missing += 1;
            }
        }
        // A failure may name a database by a later name.
        let failures = said.matches("\nerror: ").count().max(usize::from(!output.status.success()));
        ensure!(missing <= failures, "at {as_of}, only {back:?} of {expected:?}: {said}");
        let is_known = back.iter().all(|name| expected.contains_key(name.as_str()));
        ensure!(
            is_known || self.may_refuse(as_of),
            "at {as_of}, {back:?} for {expected:?}: {said}"
        );
        Ok(())
    }
}

async fn run_history(seed: u64, steps: usize, log: &mut Vec<String>) -> Result<()> {
    let mut world = World::new(seed).await?;
    world.take(Step::Write, NAMES[0]).await?;
    for _ in 0..steps {
        let step = STEPS[world.below(STEPS.len())];
        // Most steps meet one name, so that it gets many timelines.
        let name = NAMES[world.below(2) * world.below(NAMES.len())];
        log.push(format!("{step:?} {name}"));
        world.take(step, name).await?;
        if let Some(expected) = world.living.get(name) {
            world.check_one(name, "latest", expected)?;
        }
    }

    // A clock that is ahead shows only when it is corrected.
    world.clock.set(&world.cluster, None)?;
    settle(&world.cluster).await?;
    world.cluster.kill(1)?;
    let new = Cluster::start(1).await?;
    let latest = ("latest".to_owned(), world.living.clone());
    for (as_of, state) in world.times.iter().chain([&latest]) {
        for (name, expected) in state {
            world.check_one(name, as_of, expected)?;
        }
        world.check_all(&new, as_of, state).await?;
    }
    world.check_stale().await
}

#[tokio::test(flavor = "multi_thread")]
async fn each_restore_of_a_random_history_is_right_or_refused() -> Result<()> {
    let seeds = match std::env::var("QUIRE_TEST_SEED") {
        Ok(seed) => seed.parse()?..=seed.parse()?,
        Err(_) => 1..=size(1, 20, 300),
    };
    for seed in seeds {
        let mut log = Vec::new();
        let ran = run_history(seed, size(6, 18, 30), &mut log).await;
        ran.with_context(|| format!("seed {seed}, after {}", log.join(", ")))?;
    }
    Ok(())
}
