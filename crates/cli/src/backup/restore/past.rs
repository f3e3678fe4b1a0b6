//! `quire restore --as-of`: restores one database from a continuous archive.
//!
//! *Invariant*: a version reaches the cluster only after it was rebuilt whole, and has matched its digest.

use std::io::Read as _;
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};

use quire_backup::Place;
use quire_backup::history::{AsOf, Line, Rebuilt};
use quire_base::DatabaseName;
use quire_client::Client;
use quire_client::side_files::check_none_beside;
use quire_disk::directory_of;

use super::live::{Live, Origin};
use super::set::Holders;
use super::tokens::{self, Saved};
use super::{RestoreArgs, check_free, check_origin, later, plain, preview};
use crate::backup::history::past::{Request, describe};
use crate::backup::keys::persist;
use crate::data::sets::SetRoles;
use crate::data::upload::UNCHANGED;
use crate::events::erasures::Erasures;
use crate::process::{note, say, unless_interrupted};
use crate::scratch;

/// Bytes that are sent at a time. Each page size divides it.
const PIECE_BYTES: u64 = 4 << 20;

pub(super) async fn restore_one(
    args: &RestoreArgs,
    name: &str,
    place: Option<&str>,
    as_of: AsOf,
) -> Result<()> {
    let name = DatabaseName::new(name)?;
    let keys = args.past.identity.read()?;
    if let Some(path) = &args.file {
        check_none_beside(path)?;
        ensure!(path.symlink_metadata().is_err(), "{} exists: name another file", path.display());
    }

    let request = Request {
        database: &name,
        place,
        as_of,
        from_cluster: args.from_cluster.as_deref(),
        lines: &args.past.line,
        // A new cluster's own last version is seldom what an operator wants back.
        is_own_meant: place.is_none() && as_of != AsOf::Latest,
        keys: &keys,
    };
    let target = args.into.as_ref().unwrap_or(&name);
    let check = async || match args.file {
        Some(_) => Ok(()),
        None => check_free(args, &args.cluster.client()?, [target]).await,
    };
    let api = args.cluster.api();
    let temporary = scratch::directory();
    let directory = args.file.as_deref().map_or(temporary.as_path(), directory_of);
    let (rebuilt, line) = unless_interrupted(request.rebuild(&api, directory, check)).await?;

    if let (Some(place), AsOf::Latest) = (place, as_of)
        && let Some(why) = later::than_line(&Place::parse(place).await?, &name, &line).await
    {
        note(format_args!("warning: {why}"));
    }
    if place.is_some() && as_of == AsOf::Latest && !line.has_facts() {
        note(format_args!(
            "warning: this place has no list of that cluster's databases, so nothing shows whether \
             it has lost later files of {name}"
        ));
    }
    if args.file.is_none() {
        unless_interrupted(check_target(args, &request, &line)).await?;
        let saved = [(target, Saved::Archive(&line, rebuilt.version))];
        unless_interrupted(tokens::check(args, &args.cluster.client()?, saved)).await?;
    }
    match &args.file {
        Some(path) if args.dry_run => {
            say(format_args!(
                "{}: would be written with {}",
                path.display(),
                source(&rebuilt, &line)
            ));
            Ok(())
        }
        Some(path) => save(rebuilt, path),
        None if args.dry_run => {
            preview(args, &args.cluster.client()?, target, &source(&rebuilt, &line)).await
        }
        None => {
            let client = args.cluster.client()?;
            import(args, &client, &Holders::default(), target, &rebuilt).await?.repeat().await?;
            SetRoles::read(&client).await.note_gains(&[target.as_str()], None);
            Ok(())
        }
    }
}

/// Asks the running cluster whether the archived `line` may take the place of what it has.
async fn check_target(args: &RestoreArgs, request: &Request<'_>, line: &Line) -> Result<()> {
    let api = args.cluster.api();
    let target = args.into.as_ref().unwrap_or(request.database);
    let origin =
        Origin { cluster: line.cluster(), name: line.cluster_name(), place: request.place };
    check_origin(args, "that is an archive", &origin).await?;

    if request.as_of == AsOf::Latest && request.lines.is_empty() {
        let live = Live::read(&api, &args.cluster.client()?, &origin, Some(target)).await?;
        // `--into` may name a scratch copy, or the archived database after a rename.
        let has_its_name = target == request.database && live.knows(target);
        let last = line.last_version();
        if has_its_name && let Some(why) = live.why_succeeded(target, line) {
            let flags = format!("--line {} --as-of {last}", line.name);
            bail!("{why}. To go back all the same, give {flags}{UNCHANGED}");
        }
        let why_ahead = if has_its_name || live.has_id(line.id()) {
            live.why_ahead_of(&api, &origin, target, line).await
        } else {
            live.why_ahead_elsewhere(&api, &origin, line).await?
        };
        if let Some(why) = why_ahead {
            bail!("{why}. To go back all the same, give --as-of {last}{UNCHANGED}");
        }
    }

    if line.is_encrypted() {
        plain::warn_of_copies(&args.cluster, target).await?;
    }
    Ok(())
}

/// Describes a version for a dry run.
pub(super) fn source(rebuilt: &Rebuilt, line: &Line) -> String {
    let (pages, name) = (rebuilt.pages, &line.name);
    format!("{}, {pages} pages, from line {name} ({})", describe(rebuilt), line.describe())
}

fn save(rebuilt: Rebuilt, path: &Path) -> Result<()> {
    let what = describe(&rebuilt);
    check_none_beside(path)?;
    persist(rebuilt.file, path).with_context(|| format!("cannot write {}", path.display()))?;
    say(format_args!("{}: restored {what}", path.display()));
    Ok(())
}

pub(super) async fn import(
    args: &RestoreArgs,
    client: &Client,
    holders: &Holders,
    name: &DatabaseName,
    rebuilt: &Rebuilt,
) -> Result<Erasures> {
    let file = rebuilt.file.reopen()?;
    let next = async || {
        let mut pages = Vec::with_capacity(PIECE_BYTES as usize);
        Ok(((&file).take(PIECE_BYTES).read_to_end(&mut pages)? > 0).then(|| pages.into()))
    };
    let erasures = super::import(
        args,
        client,
        holders,
        name,
        (rebuilt.page_size, rebuilt.pages, rebuilt.digest),
        next,
    )
    .await?;
    say(format_args!("{name}: restored {}", describe(rebuilt)));
    Ok(erasures)
}
