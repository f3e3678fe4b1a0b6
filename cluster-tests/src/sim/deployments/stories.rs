//! The deployments that a team plays. The seed chooses the releases, and the order of the nodes.
//!
//! *Invariant*: a story begins and ends with one build on all nodes, and all of them serve.

use anyhow::{Context as _, Result, ensure};

use super::builds::{Build, Update};
use super::fleet::Fleet;

#[derive(Clone, Copy, Debug)]
pub enum Story {
    Forwards,
    BackBeforeMigration,
    CompatibleAndBack,
    ExtensionsAndBack,
    FailedAndBack,
    FailedAndCorrected,
    BadDataAndRepaired,
    DataGoneBadLate,
    Overtaken,
    OvertakenAndBackToBetween,
    Inconsistent,
    Careless,
}

impl Story {
    pub const ALL: [Story; 12] = [
        Story::Forwards,
        Story::BackBeforeMigration,
        Story::CompatibleAndBack,
        Story::ExtensionsAndBack,
        Story::FailedAndBack,
        Story::FailedAndCorrected,
        Story::BadDataAndRepaired,
        Story::DataGoneBadLate,
        Story::Overtaken,
        Story::OvertakenAndBackToBetween,
        Story::Inconsistent,
        Story::Careless,
    ];
}

/// What a release adds to the one before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Plain,
    Compatible,
    Failing,
    FailingCompatible,
    Extension,
}

use Change::{Compatible, Extension, Failing, FailingCompatible, Plain};

/// Releases whose migration shuts older builds out.
const BREAKING: [&[Change]; 4] =
    [&[Plain], &[Plain, Extension], &[Compatible, Plain], &[Plain, Compatible]];

/// Releases that must wait for all nodes.
const WAITING: [&[Change]; 3] = [&[Plain], &[Compatible, Plain], &[Compatible, Extension]];

pub struct Team<'a> {
    fleet: &'a mut Fleet,
    /// The build that all nodes had when the story began.
    old: Build,
}

impl Team<'_> {
    pub fn found(fleet: &mut Fleet) -> Result<Team<'_>> {
        let mut team = Team { fleet, old: Build::default() };
        team.old = team.release(&[Plain]);
        team.fleet.found(&team.old)?;
        Ok(team)
    }

    pub fn play(&mut self, story: Story) -> Result<()> {
        self.fleet.trace.record(|| format!("story: {story:?}"));
        self.old = match story {
            Story::Forwards => self.forwards()?,
            Story::BackBeforeMigration => self.back_before_migration()?,
            Story::CompatibleAndBack => self.compatible_and_back()?,
            Story::ExtensionsAndBack => {
                let new = self.release(&[Extension]);
                self.roll_all(new)?;
                self.fleet.wait_all_serve()?;
                self.roll_all(self.old.clone())?
            }
            Story::FailedAndBack => {
                self.fail()?;
                self.roll_all(self.old.clone())?
            }
            Story::FailedAndCorrected => {
                let corrected = self.fail()?;
                self.roll_all(corrected)?
            }
            Story::BadDataAndRepaired => self.bad_data_and_repaired()?,
            Story::DataGoneBadLate => self.data_gone_bad_late()?,
            Story::Overtaken => {
                let [_, newest] = self.overtake()?;
                self.roll_all(newest)?
            }
            Story::OvertakenAndBackToBetween => {
                let [between, _] = self.overtake()?;
                self.roll_all(between)?
            }
            Story::Inconsistent => self.inconsistent()?,
            Story::Careless => self.careless()?,
        };
        self.fleet.wait_all_serve()?;
        self.fleet.count(story);
        Ok(())
    }

    /// An upgrade. Afterwards one node gets the old build by mistake.
    fn forwards(&mut self) -> Result<Build> {
        let new = self.release(self.fleet.pick(&BREAKING));
        let order = self.fleet.order();
        self.roll_without_migration(&order, 2, &new)?;
        self.fleet.roll(&order[2..], &new)?;
        self.fleet.wait_all_serve()?;

        let mistaken = self.fleet.pick(&order);
        self.fleet.roll_and_fail(mistaken, &self.old)?;
        self.fleet.roll(&[mistaken], &new)?;
        Ok(new)
    }

    fn back_before_migration(&mut self) -> Result<Build> {
        let new = self.release(self.fleet.pick(&WAITING));
        self.roll_without_migration(&self.fleet.order(), self.fleet.pick(&[1, 2, 2]), &new)?;
        self.roll_all(self.old.clone())
    }

    /// The first node migrates, and both builds serve side by side in either direction.
    fn compatible_and_back(&mut self) -> Result<Build> {
        let new = self.release(&[Compatible; 2][self.fleet.below(2)..]);
        for build in [&new, &self.old] {
            for node in self.fleet.order() {
                self.fleet.roll(&[node], build)?;
                self.fleet.wait_all_serve()?;
            }
        }
        Ok(self.old.clone())
    }

    /// Rolls a release out until its update fails. Returns the corrected release.
    fn fail(&mut self) -> Result<Build> {
        let (wrong, right) =
            self.fleet.pick(&[(FailingCompatible, Compatible), (Failing, Plain), (Failing, Plain)]);
        let before = self.fleet.oracle.applied().to_vec();
        let sound = self.release(&[right][self.fleet.below(2)..]);
        let failing = self.release_after(&sound, &[wrong]);

        self.fleet.roll_until_failure(&self.fleet.order(), &failing)?;
        ensure!(self.fleet.oracle.applied() == before, "a failed migration has left an update");
        Ok(self.release_after(&sound, &[right]))
    }

    /// The first node finds a flaw in the data. After its repair, that node needs no restart.
    fn bad_data_and_repaired(&mut self) -> Result<Build> {
        let new = self.release(self.fleet.pick(&BREAKING));
        self.spoil_data_for(&new)?;
        let order = self.fleet.order();
        self.fleet.roll_until_failure(&order, &new)?;

        self.fleet.write("DELETE FROM flaws".to_owned())?;
        self.fleet.wait("the next rehearsal", |fleet| fleet.passes_probe(order[0]))?;
        self.fleet.roll(&order[1..], &new)?;
        Ok(new)
    }

    /// The data gets a flaw after the last rehearsal, so the last node fails. The team goes back, or
    /// ships another update in that place.
    fn data_gone_bad_late(&mut self) -> Result<Build> {
        let before = self.fleet.oracle.applied().to_vec();
        let new = self.release(self.fleet.pick(&BREAKING));
        let order = self.fleet.order();
        self.roll_without_migration(&order, 2, &new)?;
        self.spoil_data_for(&new)?;
        self.fleet.roll_and_fail(order[2], &new)?;
        ensure!(self.fleet.oracle.applied() == before, "a failed migration has left an update");

        let corrected = self.release(&[Plain]);
        self.roll_all(self.fleet.pick(&[corrected, self.old.clone()]))
    }

    /// Makes the last update of `build` fail.
    fn spoil_data_for(&mut self, build: &Build) -> Result<()> {
        let id = build.updates.last().context("the build has no update")?.id;
        self.fleet.write(format!("INSERT INTO flaws VALUES ({id})"))
    }

    /// Gives each node another build. Returns the two new ones, the older first.
    fn overtake(&mut self) -> Result<[Build; 2]> {
        let changes = [Plain, Plain, Compatible, Extension];
        let between = self.release(&[self.fleet.pick(&changes)]);
        let newest = self.release_after(&between, &[self.fleet.pick(&changes)]);

        let order = self.fleet.order();
        for (node, build) in order.into_iter().zip(self.fleet.shuffled([&between, &newest])) {
            self.fleet.roll(&[node], build)?;
        }
        self.fleet.wait_serve(&order[2..])?;
        Ok([between, newest])
    }

    /// Two branches are deployed at once. The team merges them, or takes both back.
    fn inconsistent(&mut self) -> Result<Build> {
        let branches = [self.release(&[Plain]), self.release(&[Extension])];
        let merged = self.release_after(&branches[0], &[Extension]);

        let [first, second] = self.fleet.shuffled(branches);
        let order = self.fleet.order();
        self.fleet.roll(&order[..1], &first)?;
        self.fleet.roll_and_fail(order[1], &second)?;
        self.fleet.wait_serve(&order[2..])?;
        self.roll_all(self.fleet.pick(&[merged, self.old.clone()]))
    }

    /// Any node gets any build of several branches, and nobody waits for a probe.
    fn careless(&mut self) -> Result<Build> {
        let changes = [Plain, Plain, Compatible, Compatible, Extension, Failing, FailingCompatible];
        let mut builds = vec![self.old.clone(), self.release(&[])];
        for _ in 0..4 {
            let parent = self.fleet.pick(&builds[1..]);
            builds.push(self.release_after(&parent, &[self.fleet.pick(&changes)]));
        }
        for _ in 0..7 {
            self.fleet.restart(self.fleet.order()[0], &self.fleet.pick(&builds))?;
            self.fleet.pause(1_500)?;
        }

        // Until the last restart, another build may migrate, so that the chosen one no longer fits.
        loop {
            builds.retain(|build| build.fits(self.fleet.oracle.applied()));
            ensure!(!builds.is_empty(), "the database has a schema that no build has");
            let chosen = self.fleet.pick(&builds);
            let order = self.fleet.order();
            for node in order {
                self.fleet.restart(node, &chosen)?;
                self.fleet.pause(500)?;
            }

            let fits = |fleet: &Fleet| chosen.fits(fleet.oracle.applied());
            self.fleet.wait("all nodes to serve with one build", |fleet| {
                !fits(fleet) || order.iter().all(|node| fleet.serves(*node))
            })?;
            if fits(self.fleet) {
                return Ok(chosen);
            }
        }
    }

    fn roll_all(&mut self, build: Build) -> Result<Build> {
        self.fleet.roll(&self.fleet.order(), &build)?;
        Ok(build)
    }

    /// Gives `build` to the first `count` nodes of `order`. The others must go on serving.
    fn roll_without_migration(
        &mut self,
        order: &[usize],
        count: usize,
        build: &Build,
    ) -> Result<()> {
        let before = self.fleet.oracle.applied().to_vec();
        self.fleet.roll(&order[..count], build)?;
        self.fleet.wait_serve(&order[count..])?;
        ensure!(self.fleet.oracle.applied() == before, "{build} has not waited for all nodes");
        Ok(())
    }

    /// Makes the next release. It keeps all applied updates, also those of a withdrawn release.
    fn release(&mut self, changes: &[Change]) -> Build {
        let updates = self.fleet.oracle.applied().to_vec();
        self.release_after(&Build { updates, extensions: self.old.extensions }, changes)
    }

    fn release_after(&mut self, parent: &Build, changes: &[Change]) -> Build {
        let mut build = parent.clone();
        let released = &mut self.fleet.oracle.released;
        for change in changes {
            if *change == Extension {
                build.extensions += 1;
                continue;
            }
            let update = Update {
                id: released.len(),
                is_compatible: matches!(change, Compatible | FailingCompatible),
                fails: matches!(change, Failing | FailingCompatible),
            };
            released.push(update);
            build.updates.push(update);
        }
        build
    }
}
