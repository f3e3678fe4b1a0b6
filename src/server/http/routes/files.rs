//! Whole databases over HTTP: `/db/NAME/file` is an SQLite file, and `/db/NAME/backup` a backup.
//!
//! A download is a snapshot of this member's copy, after it has caught up with the leader. For an
//! upload, this member is a client of the leader, as `quire import` is. So the same checks apply,
//! and an upload survives a change of leader. A copy is a download that this member uploads again.
//!
//! *Invariant*: a few megabytes of a file are in memory at a time. A failed upload changes nothing.

mod erasures;
mod grants;

use std::pin::Pin;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use axum::response::{AppendHeaders, IntoResponse as _};
use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use hyper::http::StatusCode;
use hyper::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH};
use serde::Deserialize;

use crate::access::AccessNeed;
use crate::backup::job::{add_origin, header_of, pieces};
use crate::member::{Failure, origins};
use crate::server::admin::AdminAction;
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{BACKUP, HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use erasures::UploadErasures;
use quire_backup::erasures::SavedState;
use quire_backup::stream::{BackupDecoder, BackupEncoder, StreamBuffer};
use quire_backup::{self as backup, Header};
use quire_base::memory::Reservation;
use quire_base::phrases::NAME_TAKEN;
use quire_base::sqlite_file::{FileHeader, HEADER_BYTES, SQLITE_MAGIC, prepare_first_page};
use quire_base::{DatabaseName, limits};
use quire_cli::api::answers::ImportSummary;
use quire_client::{Client, DriverError, Import, ImportTarget, Options};

/// Memory that one upload or download is assumed to need.
const TRANSFER_BYTES: u64 = 16 << 20;

/// Time limit of each step of an upload, including the search for a leader.
const STEP_MAX: Duration = Duration::from_secs(30);

type PieceStream = Pin<Box<dyn Stream<Item = anyhow::Result<Bytes>> + Send>>;

fn reserve(call: &HttpRequest) -> Result<Reservation, Problem> {
    call.take_permit()?;
    // A node with little memory for clients can still make one transfer at a time.
    let account = call.member().memory().open_account();
    Ok(account.reserve(TRANSFER_BYTES.min(call.member().memory().bytes_max() / 3))?)
}

pub(super) async fn get_file(call: HttpRequest) -> HttpResult {
    download(call, false).await
}

pub(super) async fn get_backup(call: HttpRequest) -> HttpResult {
    download(call, true).await
}

async fn download(call: HttpRequest, as_backup: bool) -> HttpResult {
    let name = call.database()?;
    let copy = AdminAction::copy_database(name.as_str());
    call.client.require(copy.need).await?;
    let (held, member) = (reserve(&call)?, call.member().clone());
    call.client.check_not_removed()?;
    if !call.is_local() {
        call.catch_up().await?;
    }
    let store = member.catalog().by_name(&name).ok_or(Failure::NoDatabase(name.clone()))?;
    call.client.audit(&copy);
    let snapshot = store.snapshot_applied().map_err(Failure::from)?;
    let mut header = header_of(&member, &snapshot, &name);
    if as_backup {
        add_origin(&member, store.id(), &mut header).await?;
    }
    let (content_type, suffix) =
        if as_backup { (BACKUP, "db.zst") } else { ("application/vnd.sqlite3", "db") };
    let mut headers = vec![
        (CONTENT_DISPOSITION.as_str(), format!("attachment; filename=\"{name}.{suffix}\"")),
        ("quire-version", header.version.to_string()),
        ("quire-digest", format!("{:032x}", header.digest)),
    ];
    headers.extend((!as_backup).then(|| (CONTENT_LENGTH.as_str(), header.bytes().to_string())));
    let send = |out| async move {
        let _held = held;
        let pages = Box::pin(pieces(snapshot));
        call.unless_terminated(send_pages(&call, &header, pages, as_backup, out)).await?
    };
    let response = respond(content_type, send).await?;
    Ok((AppendHeaders(headers), response).into_response())
}

async fn send_pages(
    call: &HttpRequest,
    header: &Header,
    mut all: PieceStream,
    as_backup: bool,
    mut out: Output,
) -> Result<Output, Problem> {
    let failed = |error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "SQLITE_IOERR", error);
    if as_backup {
        let next = async |mut encoder: BackupEncoder<PieceStream>| {
            Ok(encoder.next().await?.map(|frame| (Bytes::from(frame), encoder)))
        };
        let encoder = BackupEncoder::new(header, all).map_err(failed)?;
        all = Box::pin(futures::stream::try_unfold(encoder, next));
    }
    while let Some(piece) = all.try_next().await.map_err(failed)? {
        call.client.check(AdminAction::copy_database(&header.database).need)?;
        out.bytes = piece.into();
        out.flush().await?;
    }
    Ok(out)
}

pub(super) async fn put_file(call: HttpRequest) -> HttpResult {
    let (name, _held) = admit_upload(&call, "import").await?;
    let mut file = StreamBuffer::new(body_pieces(&call));
    file.fill(HEADER_BYTES).await.map_err(refused)?;
    let (page_size, pages) = read_header(&call, &file.bytes).map_err(refused)?;
    let total = u64::from(page_size) * u64::from(pages);
    let next = move |(mut file, sent): (StreamBuffer<PieceStream>, u64)| async move {
        let bytes = usize::try_from(total - sent)?.min(limits::IMPORT_PIECE_BYTES);
        let is_whole = file.fill(bytes).await?;
        ensure!(
            is_whole,
            "the file is cut short: it has {} of {total} bytes",
            sent + file.bytes.len() as u64
        );
        let mut piece = file.bytes.split_to(bytes);
        if sent == 0 {
            prepare_first_page(&mut piece, pages);
        }
        Ok((bytes > 0).then(|| (piece.freeze(), (file, sent + bytes as u64))))
    };
    let (replace, check) = (call.flag("replace")?, !call.flag("no_check")?);
    let target = ImportTarget { name: name.as_str().into(), page_size, pages, replace, check };
    let pages = Box::pin(futures::stream::try_unfold((file, 0), next));
    upload(&call, target, SavedState::of_file(name.as_str()), None, pages).await
}

/// Returns the page size and the number of pages of the file that begins with `start`.
fn read_header(call: &HttpRequest, start: &[u8]) -> anyhow::Result<(u32, u32)> {
    ensure!(!start.starts_with(&backup::MAGIC), "the body is a backup: send it to /db/NAME/backup");
    ensure!(
        start.starts_with(SQLITE_MAGIC),
        "the body is no SQLite database (a dump needs `quire import`)"
    );
    let header =
        FileHeader::read(start, rusqlite::version()).map_err(|why| anyhow!("the file {why}"))?;
    ensure!(
        quire_store::pages::is_page_size(header.page_size as usize),
        "the file has a wrong page size"
    );
    ensure!(
        !header.has_reserved_bytes,
        "the file has reserved bytes in its pages: use `quire import`"
    );
    let length = call.header(CONTENT_LENGTH).and_then(|length| length.parse::<u64>().ok());
    let counted =
        length.and_then(|length| u32::try_from(length / u64::from(header.page_size)).ok());
    let pages = header.pages.or(counted).filter(|pages| *pages > 0);
    let why = "the file does not say its size: send a Content-Length";
    Ok((header.page_size, pages.ok_or_else(|| anyhow!(why))?))
}

/// Restores a backup. A database that fails the check is restored too, with a warning.
pub(super) async fn put_backup(call: HttpRequest) -> HttpResult {
    let (name, _held) = admit_upload(&call, "restore").await?;
    let decoder = BackupDecoder::open(body_pieces(&call)).await.map_err(refused)?;
    let Header { page_size, pages, digest, .. } = decoder.header;
    check_grants(&call, &name, &decoder.header).await?;
    let next = async |mut decoder: BackupDecoder<PieceStream>| {
        Ok(decoder.next().await?.map(|it| (it, decoder)))
    };
    let (replace, check) = (call.flag("replace")?, !call.flag("no_check")?);
    let state = SavedState::of_backup(&decoder.header);
    let lineage = state.lineage().filter(|_| state.name == name.as_str()).unwrap_or_default();
    let name = format!("{name}{}{digest:032x},{lineage}", origins::RESTORE).as_str().into();
    let target = ImportTarget { name, page_size, pages, replace, check };
    let pages = Box::pin(futures::stream::try_unfold(decoder, next));
    upload(&call, target, state, Some(digest), pages).await
}

async fn check_grants(
    call: &HttpRequest,
    name: &DatabaseName,
    backup: &Header,
) -> Result<(), Problem> {
    call.catch_up().await?;
    let (roles, tokens) = call.context().access.rules().granted_on(name.as_str());
    let is_safe = call.flag("keep_tokens")? || (roles.is_empty() && tokens.is_empty());
    if is_safe || grants::match_backup(call.member(), name, backup).await? {
        return Ok(());
    }
    Err(refused(format!(
        "{name} may not be the saved database of that name, and its tokens and roles would reach \
         the restored rows. If those are another customer's, revoke them. If not, add ?keep_tokens"
    )))
}

/// Makes a new database with the content of one version. This member keeps that version until the
/// end, so another leader gets the rest of the same one.
pub(super) async fn copy(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct CopyBody {
        to: String,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let from = call.database()?;
    if call.is_local() {
        return Err(Problem::local_write());
    }
    let CopyBody { to } = call.read_json().await?;
    let to = DatabaseName::new(&to).map_err(Problem::bad_request)?;
    let _held = reserve(&call)?;

    call.catch_up().await?;
    let catalog = call.member().catalog();
    let store = catalog.by_name(&from).ok_or(Failure::NoDatabase(from.clone()))?;
    let taken = || refused(format!("the database {to} {NAME_TAKEN}, or drop it"));
    if catalog.by_name(&to).is_some() {
        return Err(taken());
    }
    call.client.audit(&AdminAction::on_cluster(format!("copy the database {from} to {to}")));

    let snapshot = store.snapshot_applied().map_err(Failure::from)?;
    let Header { page_size, pages, digest, version, .. } =
        header_of(call.member(), &snapshot, &from);
    // The digest proves that the copy equals its source, so it needs no integrity check.
    let name = format!("{to}{}", origins::COPY).as_str().into();
    let target = ImportTarget { name, page_size, pages, replace: false, check: false };
    let pages = Box::pin(pieces(snapshot));
    let mut copied = match import(&call, target, None, Some(digest), pages).await {
        // Another client has taken the name meanwhile. A copy has no option to replace.
        Err(problem) if problem.message.contains(NAME_TAKEN) => return Err(taken()),
        Err(problem) if problem.code == "REFUSED" && catalog.by_id(store.id()).is_none() => {
            return Err(refused(format!("{from} was dropped or replaced during the copy")));
        }
        imported => imported?,
    };
    copied.version = Some(version);
    Ok(json(&copied))
}

async fn admit_upload(
    call: &HttpRequest,
    act: &str,
) -> Result<(DatabaseName, Reservation), Problem> {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = if call.flag("replace")? { call.database_to_destroy()? } else { call.database()? };
    let held = reserve(call)?;
    call.client.audit(&AdminAction::on_cluster(format!("{act} the database {name}")));
    Ok((name, held))
}

fn body_pieces(call: &HttpRequest) -> PieceStream {
    let start = (call.clone(), call.take_body());
    Box::pin(futures::stream::try_unfold(start, |(call, mut body)| async move {
        let piece = call.unless_terminated(body.next()).await.and_then(|piece| piece);
        Ok(piece.map_err(|problem| anyhow!(problem.message))?.map(|piece| (piece, (call, body))))
    }))
}

fn refused(why: impl std::fmt::Display) -> Problem {
    // The leader's error names flags of the CLI. Replace them by the URL's options.
    let why = why.to_string().replace("--replace", "?replace").replace("--no-check", "?no_check");
    Problem::bad("REFUSED", format!("{why}; nothing was changed"))
}

fn explain(error: DriverError) -> Problem {
    match error {
        DriverError::Sqlite { .. } => refused(error),
        error => Problem::unavailable("UNAVAILABLE", format!("{error}; nothing was changed")),
    }
}

async fn upload(
    call: &HttpRequest,
    target: ImportTarget,
    state: SavedState,
    digest: Option<u128>,
    pages: PieceStream,
) -> HttpResult {
    let state = (!call.flag("no_erasures")?).then_some(state);
    Ok(json(&import(call, target, state, digest, pages).await?))
}

/// Imports `pages` as a client of the leader. `state` says when they were saved. With it, the
/// encryption keys that were erased since then are erased again.
async fn import(
    call: &HttpRequest,
    target: ImportTarget,
    state: Option<SavedState>,
    digest: Option<u128>,
    pages: PieceStream,
) -> Result<ImportSummary, Problem> {
    let call = call.clone();
    // In a task of its own: if the client leaves, an unfinished import is removed at once, and a
    // finished one still gets its erasures.
    let task = tokio::spawn(async move {
        let members = call.member().leadership().members.into_iter();
        let addresses =
            members.map(|member| quire_base::address::for_members(&member.address).to_owned());
        let dial = call.context().member_dialer.clone();
        let options = Options { dial, call_timeout: STEP_MAX, create: false, ..Options::default() };
        let bytes = u64::from(target.pages) * u64::from(target.page_size);
        let client = Client::new(addresses, options).map_err(explain)?;
        let name = origins::split_name(&target.name.to_string()).0.to_owned();
        let mut erasures =
            state.map(|it| UploadErasures::new(client.clone(), name, target.replace, it));

        let mut import = client.import(target).await.map_err(explain)?;
        let sent = send(&call, &mut import, erasures.as_mut(), digest, pages).await;
        if sent.is_err() {
            // If this fails, the leader removes the import after `timeouts.import`.
            let _ = import.cancel().await;
        }

        let mut imported = ImportSummary { bytes, warning: sent?, ..ImportSummary::default() };
        if let Some(erasures) = erasures {
            erasures.repeat(&mut imported).await;
        }
        Ok(imported)
    });
    task.await.unwrap_or_else(|error| Err(Problem::unknown(error)))
}

/// Sends the pages. A restore has a `digest`, and returns a failed integrity check as a warning.
async fn send(
    call: &HttpRequest,
    import: &mut Import,
    mut erasures: Option<&mut UploadErasures>,
    digest: Option<u128>,
    mut pages: PieceStream,
) -> Result<Option<String>, Problem> {
    while let Some(piece) = pages.try_next().await.map_err(refused)? {
        call.client.check(AccessNeed::ADMIN)?;
        if let Some(erasures) = &mut erasures {
            erasures.inspect(&piece);
        }
        import.send(piece).await.map_err(explain)?;
    }
    if let Some(erasures) = erasures {
        erasures.collect(call.member()).await.map_err(refused)?;
    }
    let finished = match digest {
        Some(_) => import.finish_leniently(digest).await,
        None => import.finish(None).await.map(|()| None),
    };
    finished.map_err(|error| match error {
        DriverError::Sqlite { .. } => refused(error),
        error => Problem::unknown(error),
    })
}
