//! Finds the databases that existed, and have no version in the place, and why.

use std::collections::BTreeSet;

use quire_backup::history::{AsOf, Choice, Facts, Lack, Missing};
use quire_base::{DatabaseId, DatabaseName};

use super::super::doubts::{Doubt, Kind};
use super::super::source::{Source, Unsaved};
use super::Several;
use super::fresh::is_fresh;
use crate::backup::history::settings::{Archived, is_among};
use crate::backup::statuses::SYSTEM;
use crate::process::shell_word;

const LIST: &str = "the list of databases";

const LIST_IS_LOST: &str = "its file `_archive/*-facts.json` is missing, so databases and commits \
    may be missing too (--allow-stale accepts that)";

const NO_FILE: &str = "this place has no file of it";

/// A database without a version.
struct Absent<'a> {
    id: DatabaseId,
    name: &'a str,
    why: &'a str,
    lack: &'a Lack,
}

impl Several<'_> {
    /// Returns the list of databases, unless a later leader has kept none.
    fn current_facts(&self) -> Option<&Facts> {
        self.survey.facts.get(&self.plan.cluster).filter(|_| self.has_current_facts).map(|it| &**it)
    }

    /// The manifest lacks what a leader of 0.15 has done. Only the settings then know which archive
    /// was off.
    pub(super) fn doubt_if_off(
        &self,
        name: &DatabaseName,
        choice: &Choice<'_>,
        archived: Option<&Archived>,
    ) -> Option<Doubt> {
        let id = choice.line.id();
        let is_in_facts = self.current_facts().is_some_and(|it| it.database(id).is_some());
        let was_off = !self.request.accepts_stale()
            && choice.is_open_end()
            && !is_in_facts
            && archived?.archive_of(name, id).is_none();
        let text = "its archive was off (--allow-stale restores its last version)";
        was_off.then(|| Doubt::about(name, Kind::Outdated, text))
    }

    pub(super) async fn add_missing(&self, source: &mut Source, archived: Option<&Archived>) {
        source.doubts.extend(self.check_list(archived));
        let mut elsewhere = BTreeSet::new();
        let place = [self.request.place.unwrap_or_default().to_owned()];
        let destinations = archived.map(Archived::archive_destinations).unwrap_or_default();
        for destination in destinations {
            if !is_among(destination, &place).await {
                elsewhere.insert(destination);
            }
        }

        for absent in self.find_absent(archived) {
            if self.may_be_wanted(&absent) {
                let unsaved = self.explain(&absent, archived, &elsewhere);
                let is_awaited = unsaved.doubt.kind != Kind::NotKept
                    && self.is_awaited(&absent, archived, &elsewhere);
                source.unsaved.push(Unsaved { is_awaited, ..unsaved });
            }
        }

        source.doubts.extend(self.find_left_behind());

        let stays = |name: &str| self.existing.contains(name) && self.request.covers(name);
        if let Some(set) = self.request.set()
            && source.saved.is_empty()
            && source.unsaved.is_empty()
            && !self.survey.lines.iter().any(|it| stays(it.database()))
        {
            let text = "this place has no database that had such a name at that time";
            source.doubts.push(Doubt::about(set, Kind::Lacking, text));
        }
    }

    /// Finds the databases that an earlier, partial restore left out. Only the files of the cluster
    /// before have them, and they must not look as if they had been given up.
    fn find_left_behind(&self) -> Vec<Doubt> {
        let mut left = self.survey.left_behind(&self.plan.cluster);
        left.retain(|(name, _)| self.request.covers(name));
        let doubt = |(name, predecessor)| {
            let text = format!(
                "the archived cluster was restored without it. Restore it there with \
                 --from-cluster {predecessor}, or give it up with --allow-unarchived"
            );
            Doubt::about(name, Kind::Unarchived, text)
        };
        left.into_iter().map(doubt).collect()
    }

    fn check_list(&self, archived: Option<&Archived>) -> Vec<Doubt> {
        let cluster = &self.plan.cluster;
        let mut doubts = Vec::new();
        // The file that cannot be read may be the newest, or that of another copy of the cluster.
        if let Some(error) = self.survey.unread_facts.get(cluster) {
            doubts.push(Doubt::about(LIST, Kind::Lacking, format!("{error:#}")));
        } else if self.current_facts().is_none() {
            let text = "the place has no list of this cluster's databases from its last leader, so \
                        those without an archive cannot be named";
            doubts.push(Doubt::new(Kind::Surprise, text));
        }

        if let Some((archived, system)) = archived.zip(self.plan.targets.get(SYSTEM))
            && archived.implies_facts(system.line)
            && !self.survey.has_file_of_facts(cluster)
        {
            doubts.push(Doubt::about(LIST, Kind::NoList, LIST_IS_LOST));
        }
        doubts
    }

    fn find_absent<'a>(&'a self, archived: Option<&'a Archived>) -> Vec<Absent<'a>> {
        let plan = self.plan;
        let mut all = Vec::new();
        for Missing { id, database, why, lack, .. } in &plan.missing {
            all.push(Absent { id: *id, name: database, why, lack });
        }

        // The list of databases may be missing, or older than the settings, as in a copy of a place
        // that was in use. The settings still know the databases that had an archive.
        let planned = plan.ids();
        for archive in archived.into_iter().flat_map(|it| &it.archives) {
            let id = archive.id;
            let is_listed = self.current_facts().is_some_and(|facts| facts.database(id).is_some());
            let name = archive.database.as_str();
            if !is_listed && !planned.contains(&id) && !plan.targets.contains_key(name) {
                all.push(Absent { id, name, why: NO_FILE, lack: &Lack::Files });
            }
        }
        all
    }

    /// It may have had one of its other names at the wanted time.
    fn may_be_wanted(&self, absent: &Absent<'_>) -> bool {
        let facts = self.survey.facts.get(&self.plan.cluster);
        let known = facts.and_then(|facts| facts.database(absent.id));
        let earlier = known.into_iter().flat_map(|it| &it.earlier_names).map(String::as_str);
        let in_files = self.lines_of(absent.id).iter().flat_map(|it| it.names());
        absent.name != SYSTEM
            && in_files.chain(earlier).chain([absent.name]).any(|it| self.wants(it))
    }

    /// True if the database was just made or dropped, and its cluster has yet to write the rest.
    fn is_awaited(
        &self,
        absent: &Absent<'_>,
        archived: Option<&Archived>,
        elsewhere: &BTreeSet<&str>,
    ) -> bool {
        let Some(facts) = self.current_facts().filter(|_| self.as_of == AsOf::Latest) else {
            return false;
        };
        match absent.lack {
            Lack::Files => {
                let destination = archived.and_then(|it| it.destination_for(absent.name));
                let is_new = facts.database(absent.id).is_none_or(|it| is_fresh(it.since_ms));
                is_new
                    && destination.is_some_and(|it| !elsewhere.contains(it))
                    && facts.archived.get(&absent.id).is_none_or(|version| *version == 0)
            }
            Lack::Version => {
                let last = self.lines_of(absent.id).last();
                last.is_some_and(|line| line.is_dropped() && is_fresh(line.end_ms()))
            }
            Lack::Off | Lack::Choice(_) => false,
        }
    }

    /// Returns the last version of the database that the archives know of.
    fn last_known_version(&self, id: DatabaseId) -> u64 {
        let noted = self.current_facts().and_then(|facts| facts.archived.get(&id).copied());
        self.lines_of(id).iter().map(|it| it.last_version()).chain(noted).max().unwrap_or(0)
    }

    /// `elsewhere` has the archived cluster's other destinations.
    fn explain(
        &self,
        absent: &Absent<'_>,
        archived: Option<&Archived>,
        elsewhere: &BTreeSet<&str>,
    ) -> Unsaved {
        let Absent { id, name, why, lack } = *absent;
        let version_min = Some(self.last_known_version(id));
        let unsaved = |doubt| Unsaved { id: Some(id), version_min, ..Unsaved::of(doubt) };
        let not_kept = |why: &str| {
            let text = format!("it is not restored, because {why}");
            Unsaved { id: None, ..unsaved(Doubt::about(name, Kind::NotKept, text)) }
        };
        let lacking = || unsaved(Doubt::about(name, Kind::Lacking, why));

        let known = self.current_facts().and_then(|facts| facts.database(id));
        if matches!(lack, Lack::Files) && known.is_some_and(|it| it.is_empty) {
            return not_kept("it was never written");
        }
        if let Lack::Choice(options) = lack {
            let doubt = Doubt { options: options.clone(), ..lacking().doubt };
            return Unsaved { version_min: None, ..unsaved(doubt) };
        }
        let Some(archived) = archived else { return lacking() };

        let has_several_places = archived.archive_destinations().len() > 1;
        match (archived.archive_by_id(id), lack) {
            (None, Lack::Files | Lack::Off) if archived.is_left_out(name) => {
                not_kept("it was left without an archive")
            }
            (None, Lack::Files) => {
                let text =
                    format!("{why}, because it had no archive (--allow-unarchived accepts that)");
                unsaved(Doubt::about(name, Kind::Unarchived, text))
            }
            (Some(archive), Lack::Files | Lack::Off)
                if elsewhere.contains(archive.destination.as_str())
                    && (has_several_places || matches!(lack, Lack::Files)) =>
            {
                let place = shell_word(&archive.destination);
                let why = if matches!(lack, Lack::Files) { "it has no archive here" } else { why };
                let text = format!(
                    "{why}. It was archived to {place}: see `quire history {name} {place}`, unless \
                     you have restored it from there"
                );
                // A cluster with several places needs a restore from each.
                let may_stay = has_several_places && !self.request.args.replace;
                let version_min = version_min.filter(|_| self.request.args.allow_stale);
                Unsaved {
                    may_stay,
                    version_min,
                    ..unsaved(Doubt::about(name, Kind::Lacking, text))
                }
            }
            _ => lacking(),
        }
    }
}
