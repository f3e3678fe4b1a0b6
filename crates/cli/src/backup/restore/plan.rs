//! Compares what a place has with the running cluster, and decides what a restore does. No function
//! here reads or changes anything.
//!
//! *Invariant*: each database that existed is a step, is back already, or has a doubt.

mod ends;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::doubts::{Consequence, Doubt, Kind};
use super::running::{Present, Relation, Running};
use super::source::{End, SETTINGS, Saved, Settings, Source, Unsaved};
use super::{Extent, Request};
use crate::backup::history::settings::Keys;
use crate::data::sets::some_of;

#[derive(Default)]
pub(super) struct Plan<'a> {
    /// The databases to import. The one with the schema gate is the last.
    pub steps: Vec<&'a Saved>,
    /// Those that an earlier run of this restore has imported.
    pub done: Vec<&'a Saved>,
    pub settings: Option<&'a Settings>,
    /// Set if only the archived keys keep the cluster from writing plain copies.
    pub without_keys: Option<Doubt>,
    pub doubts: Vec<Doubt>,
}

/// `running` is `None` for a restore into a file.
pub(super) fn make<'a>(
    request: &Request<'_>,
    source: &'a Source,
    running: Option<&Running>,
) -> Plan<'a> {
    let nothing = Running::default();
    let planner = Planner { request, source, running: running.unwrap_or(&nothing) };
    let mut plan = Plan { doubts: source.doubts.clone(), ..Plan::default() };

    for saved in &source.saved {
        planner.add_saved(&mut plan, saved);
    }
    for unsaved in &source.unsaved {
        plan.doubts.extend(planner.judge_unsaved(unsaved));
    }
    plan.doubts.extend(planner.find_unlisted());
    plan.doubts.extend(planner.check_cluster());
    plan.doubts.extend(planner.check_room(&plan.steps));
    plan.doubts.extend(planner.check_grants(&plan.steps));
    plan.doubts.extend(planner.note_access(&plan.steps));
    planner.add_settings(&mut plan);

    // A schema gate may stay closed once its database is replaced. A leader before 0.17 then refuses
    // to read the erasures of the other databases.
    let gated = planner.running.gated.as_deref();
    plan.steps.sort_by_key(|saved| gated == Some(saved.name.as_str()));
    plan
}

struct Planner<'a, 'b> {
    request: &'b Request<'b>,
    source: &'a Source,
    running: &'b Running,
}

impl<'a> Planner<'a, '_> {
    fn present(&self, name: &str) -> Option<&Present> {
        self.running.databases.get(name)
    }

    fn add_saved(&self, plan: &mut Plan<'a>, saved: &'a Saved) {
        let args = self.request.args;
        let name = &saved.name;
        if let Some(present) = self.present(name.as_str()).filter(|_| !args.replace) {
            if !self.request.is_one() && present.mark.as_ref() == Some(&saved.mark) {
                if present.was_written() && !args.only_missing {
                    let text = format!(
                        "{name} was restored before, and keeps what was written to it since \
                         (--replace sets it back)"
                    );
                    plan.doubts.push(Doubt::new(Kind::WrittenSince, text));
                }
                plan.done.push(saved);
            } else if !args.only_missing {
                plan.doubts.push(self.exists(saved));
            }
            return;
        }

        let mut doubts = saved.doubts.clone();
        doubts.extend(self.judge_end(saved));
        let fails = |doubt: &Doubt| doubt.kind.consequence(self.request) == Consequence::Fail;
        if let Some(failure) = doubts.iter().position(fails) {
            plan.doubts.push(doubts.swap_remove(failure));
        } else {
            plan.doubts.append(&mut doubts);
            plan.steps.push(saved);
        }
    }

    fn exists(&self, saved: &Saved) -> Doubt {
        let or = match self.request.extent {
            Extent::One(_) => "--into with a free name",
            Extent::Set(_) | Extent::All => {
                "--only-missing to restore just those that do not exist"
            }
        };
        let name = &saved.name;
        let text = format!("the database {name} exists: use --replace to replace it, or {or}");
        Doubt::new(Kind::Exists, text)
    }

    fn judge_unsaved(&self, Unsaved { id, doubt, may_stay }: &Unsaved) -> Option<Doubt> {
        let name = &doubt.about;
        let Some(present) = self.present(name) else { return Some(doubt.clone()) };
        if self.request.args.only_missing {
            return None;
        }

        // Any other database of that name may be empty, even one that an import has made.
        let is_original =
            *id == Some(present.id) && self.running.identity.continues(&self.source.cluster);
        if *may_stay && is_original {
            return Some(Doubt::new(Kind::Stays, format!("{name} stays as it is: {}", doubt.text)));
        }
        Some(doubt.clone())
    }

    /// Finds the running cluster's databases that the place does not know. They would else pass
    /// for restored.
    fn find_unlisted(&self) -> Vec<Doubt> {
        let Planner { request, source, running } = *self;
        let saved = source.saved.iter().map(|it| it.name.as_str());
        let unsaved = source.unsaved.iter().map(|it| it.doubt.about.as_str());
        let listed: BTreeSet<&str> = saved.chain(unsaved).collect();
        let replaces_set =
            request.args.past.as_of.is_none() && request.set().is_some() && request.args.replace;

        let mut doubts = Vec::new();
        for (name, present) in &running.databases {
            if !request.covers(name) || listed.contains(name.as_str()) || request.args.only_missing
            {
                continue;
            }
            if self.is_newer_than_place(present) {
                doubts.push(Doubt::about(name, Kind::Lacking, ends::NEWER));
            } else if replaces_set && present.version > 0 {
                let text = "it has no backup there, and stays as it is";
                doubts.push(Doubt::about(name, Kind::Unarchived, text));
            }
        }
        doubts
    }

    /// The only backups or archives in a place may be those of staging. So another cluster's data
    /// replaces no database of a named cluster, unless the operator says so.
    fn check_cluster(&self) -> Option<Doubt> {
        let Planner { request, source, running } = *self;
        let args = request.args;
        let is_chosen = args.from_cluster.is_some() || !args.past.line.is_empty();
        if is_chosen || source.cluster.is_empty() || running.relation == Relation::Same {
            return None;
        }

        let shown = source.cluster_name.as_ref().unwrap_or(&source.cluster);
        let what = if args.past.as_of.is_some() { "an archive" } else { "a backup" };
        let what = format!("that is {what} of the cluster {shown}");
        match &running.identity.name {
            Some(own) if args.replace && running.relation == Relation::Stranger => {
                let text = format!(
                    "{what}, and this one is {own}: to use it, give --from-cluster {shown}"
                );
                Some(Doubt::new(Kind::OtherCluster, text))
            }
            // The survey of an archive has named its cluster.
            _ => args.past.as_of.is_none().then(|| Doubt::new(Kind::Remark, what)),
        }
    }

    fn check_room(&self, steps: &[&Saved]) -> Option<Doubt> {
        let new = steps.iter().filter(|it| self.present(it.name.as_str()).is_none()).count();
        let room = self.running.room.filter(|room| *room < new)?;
        let text = format!(
            "that makes {new} more databases, but limits.databases allows only {room} more: raise \
             it on every node"
        );
        Some(Doubt::new(Kind::NoRoom, text))
    }

    /// A token or a role stays with its name. So a restore that gives the name to another database
    /// lets it reach other rows, which may be another customer's.
    fn check_grants(&self, steps: &[&Saved]) -> Vec<Doubt> {
        let mut free = Vec::new();
        let mut others = Vec::new();
        for saved in steps.iter().filter(|it| self.running.granted.contains(it.name.as_str())) {
            match self.present(saved.name.as_str()) {
                None => free.push(saved.name.to_string()),
                Some(present) if self.is_same_tenant(saved, present) => {}
                Some(_) => others.push(saved.name.to_string()),
            }
        }

        let mut doubts = Vec::new();
        if !free.is_empty() {
            let text = format!(
                "tokens or roles exist for {}, and will reach the restored rows. If those are \
                 another customer's, revoke them",
                some_of(&free)
            );
            doubts.push(Doubt::new(Kind::GrantsOnFreeName, text));
        }
        if !others.is_empty() {
            let text = format!(
                "these databases may not be the saved ones of their names, as after a rename, a \
                 drop or an import: {}. Their tokens and roles would reach the restored rows. If \
                 those are another customer's, revoke them. If not, give --keep-tokens",
                some_of(&others)
            );
            doubts.push(Doubt::new(Kind::GrantsOfOthers, text));
        }
        doubts
    }

    /// True when `present` is the saved database, continues the same one, or has the same content.
    fn is_same_tenant(&self, saved: &Saved, present: &Present) -> bool {
        let is_present = |cluster: &str, id: Option<u64>| {
            self.running.identity.continues(cluster) && id == Some(present.id)
        };
        let first = saved.lineage.as_deref().and_then(|it| it.split_once('-'));

        saved.cluster.as_deref().is_some_and(|cluster| is_present(cluster, saved.id))
            || first.is_some_and(|(cluster, id)| is_present(cluster, id.parse().ok()))
            || (saved.lineage.is_some() && saved.lineage == present.lineage)
            || (saved.digest.is_some() && saved.digest == present.digest)
    }

    /// Says who can use the databases, unless the users come back with them.
    fn note_access(&self, steps: &[&Saved]) -> Vec<Doubt> {
        let Planner { request, source, running } = *self;
        if source.settings.is_some() {
            return Vec::new();
        }
        let names = steps.iter().map(|it| it.name.as_str());
        let new: Vec<&str> = names.filter(|name| self.present(name).is_none()).collect();
        let mut notes = running.set_roles.gains(&new, None);

        let may_lack_grants = running.has_access_control && !request.args.with_tokens;
        let lacks_grants =
            |it: &&&Saved| may_lack_grants && !running.granted.contains(it.name.as_str());
        for Saved { name, end, lineage, .. } in steps.iter().filter(lacks_grants) {
            let is_missing = self.present(name.as_str()).is_none();
            if *end == Some(End::Dropped) && is_missing && lineage.is_some() {
                notes.push(format!(
                    "{name} is back without the roles and tokens that its drop has removed: \
                     --with-tokens restores those too"
                ));
                break;
            }
            if request.args.past.as_of.is_none() && !running.set_roles.reach(name.as_str()) {
                notes.push(format!(
                    "a backup has no roles, and only roles on all databases reach {name}: see \
                     `quire user import`, or --with-tokens after a drop"
                ));
                break;
            }
        }
        notes.into_iter().map(|text| Doubt::new(Kind::Remark, text)).collect()
    }

    fn add_settings(&self, plan: &mut Plan<'a>) {
        let args = self.request.args;
        plan.settings = self.source.settings.as_ref();

        // A user who was removed after the end of the archive would come back.
        let is_wanted = (args.with_users || args.with_keys) && !args.allow_stale;
        let may_be_outdated = self.may_have_later_state() && !self.source.is_completed;
        if plan.settings.take_if(|it| is_wanted && may_be_outdated && it.is_open_end).is_some() {
            let text = "the running cluster may have changed them since the end of this archive \
                        (--allow-stale restores their last version)";
            plan.doubts.push(Doubt::about(SETTINGS, Kind::Outdated, text));
        }

        let encrypted = plan.steps.iter().find(|it| it.is_encrypted);
        let Some(Saved { name, .. }) = encrypted.filter(|_| self.running.writes_plain_copies)
        else {
            return;
        };
        let text = format!(
            "{name} comes from encrypted files, but the archives and schedules of this cluster \
             write plain ones, and would get plain copies: run `quire backup encrypt` first"
        );
        let doubt = Doubt::new(Kind::PlainCopies, text);
        let is_own = self.running.identity.continues(&self.source.cluster);
        if plan.settings.is_some_and(|it| is_own || matches!(it.keys, Keys::Known(_))) {
            plan.without_keys = Some(doubt);
        } else {
            plan.doubts.push(doubt);
        }
    }
}
