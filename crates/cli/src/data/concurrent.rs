//! `quire concurrent`: makes each plain BEGIN of a database a BEGIN CONCURRENT.

use anyhow::Result;
use clap::Subcommand;

use super::sets::SelectorArg;
use super::settings;
use crate::api::Api;
use crate::process::{note, say};

const ADVICE: &str = "\
A COMMIT can now fail with 517 (SQLITE_BUSY_SNAPSHOT), and the program must then run the
transaction again. No ORM does that by itself. Without it, these patterns fail under load:
  - updating a row and reading it, as F() with refresh_from_db() or Prisma's increment does
  - locking a row by an UPDATE or select_for_update(), and update_or_create()
  - get_or_create(), or catching a broken constraint, inside a larger transaction
  - claiming a job and doing it before COMMIT: the job can be done twice
Rowids get gaps, and a later commit can have a lower one. So `WHERE id > last` can miss rows, and
`DELETE WHERE id <= last` can delete rows that were never read.
docs/transactions.md has decorators for Django and SQLAlchemy, and loops for drizzle and Prisma.";

#[derive(Clone, Debug, Subcommand)]
pub enum ConcurrentCommand {
    /// Make each plain BEGIN concurrent, for a program that repeats a transaction after a conflict
    #[command(after_help = ADVICE)]
    On(SelectorArg),
    /// Make only BEGIN CONCURRENT concurrent
    Off(SelectorArg),
}

pub(crate) async fn run(api: &Api, command: &ConcurrentCommand) -> Result<()> {
    let (database, is_on, said) = match command {
        ConcurrentCommand::On(SelectorArg { database }) => (database, true, "concurrent"),
        ConcurrentCommand::Off(SelectorArg { database }) => (database, false, "not concurrent"),
    };
    let database = settings::switch(api, database, "concurrent", is_on).await?;
    say(format_args!("{database}: a plain BEGIN is {said}"));
    if is_on {
        ADVICE.lines().for_each(note);
    }
    Ok(())
}
