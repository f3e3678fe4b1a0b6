//! dqlite's way to delete a database, supported only by a node inside of libdqlite (a *hosted*
//! node): `BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT`.
//!
//! SQLite sees neither the PRAGMA nor the COMMIT. The node drops the database while the transaction
//! holds the write slot, and then rolls the empty transaction back.
//!
//! *Invariant*: a database is dropped only at the COMMIT of a transaction that wrote nothing. If
//! that COMMIT succeeds, the database is gone.

use crate::member::Failure;
use crate::server::admin::{AdminAction, databases};
use crate::sqlite::{Cancel, pragma};
use quire_base::sql::{self, Control};
use quire_client::wire::{Params, Response, code};

use super::{ClientRequestId, DqliteConnection, Refusal};

/// Runs in place of the PRAGMA. It has no effect and no rows.
pub(super) const NO_OP: &str = "PRAGMA cell_size_check = ON";

/// dqlite's own error messages.
const NEEDS_SLOT: &str =
    "PRAGMA delete_database must be run in a write transaction. Use BEGIN IMMEDIATE to start one.";
const NOT_ALONE: &str = "PRAGMA delete_database must be the only statement run in the transaction.";

/// Progress of a connection's `PRAGMA delete_database`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Deletion {
    #[default]
    NotPossible,
    /// A transaction has begun, and has written nothing.
    Possible,
    /// The next COMMIT drops the database.
    Requested,
}

/// True if the client expects that `script` leaves its transaction committed.
fn ends_with_commit(script: &str) -> bool {
    sql::pieces(script).filter_map(|piece| sql::control(piece.text)).last() == Some(Control::Commit)
}

impl DqliteConnection {
    pub(super) fn is_hosted(&self) -> bool {
        self.client.member().config().hosted.is_some()
    }

    /// Runs the statements of an Exec on a hosted node.
    pub(super) async fn exec_hosted(
        &mut self,
        request_id: Option<ClientRequestId>,
        script: &str,
        params: &Params,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        self.recreate_if_deleted().await?;
        let is_asked = self.opened()?.deletion == Deletion::Requested;
        let asks = sql::pieces(script).any(|piece| pragma::deletes_database(piece.text));
        if !is_asked && !asks {
            let answer = self.exec_script(request_id, script, params, cancel).await;
            for piece in sql::pieces(script) {
                self.track_deletion(piece.text, answer.is_ok());
            }
            return answer;
        }

        if asks && !params.is_empty() {
            return Err(Failure::BindParameters.into());
        }
        let answer = self.exec_pieces(script, params, cancel).await;
        if answer.is_err() && self.open.is_some() && ends_with_commit(script) {
            self.fail_commit("a statement in it failed", cancel).await?;
        }
        answer
    }

    /// Runs one statement at a time, because the COMMIT may be in the middle of the script.
    async fn exec_pieces(
        &mut self,
        script: &str,
        params: &Params,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        let mut answer = Response::Result { last_insert_id: 0, rows_affected: 0 };
        for piece in sql::pieces(script) {
            let statement = self.replace_deletion(piece.text, cancel).await?;
            let ran = self.exec_script(None, statement, params, cancel).await;
            self.track_deletion(statement, ran.is_ok());
            answer = ran?;
        }
        Ok(answer)
    }

    /// Takes the step of a deletion that `statement` asks for. Returns the statement to run.
    pub(super) async fn replace_deletion<'a>(
        &mut self,
        statement: &'a str,
        cancel: &Cancel,
    ) -> Result<&'a str, Refusal> {
        self.recreate_if_deleted().await?;
        let open = self.opened()?;
        if !open.session.holds_write_slot() && open.deletion == Deletion::Requested {
            // The transaction was rolled back. The session reports why.
            open.deletion = Deletion::NotPossible;
        }
        let is_asked = open.deletion == Deletion::Requested;
        if sql::pieces(statement).nth(1).is_some() {
            // Only a Query request gets here with several statements, which it must not have.
            return Err(Failure::NonemptyTail.into());
        }

        if pragma::deletes_database(statement) {
            self.ask_for_deletion().await?;
            return Ok(NO_OP);
        }
        if !is_asked || sql::is_read_only(statement) {
            return Ok(statement);
        }
        match sql::control(statement) {
            Some(Control::Rollback) => Ok(statement),
            Some(Control::Commit) if sql::is_bare_end(statement) => {
                self.delete(cancel).await.map(|()| "ROLLBACK")
            }
            _ => Err(self.abort_deletion()),
        }
    }

    /// After `statement` has run: records whether a deletion may follow in its transaction.
    pub(super) fn track_deletion(&mut self, statement: &str, has_succeeded: bool) {
        let Some(open) = &mut self.open else { return };
        if sql::control(statement) == Some(Control::Begin) && has_succeeded {
            open.deletion = Deletion::Possible;
        } else if statement != NO_OP && !sql::is_read_only(statement) {
            open.deletion = Deletion::NotPossible;
        }
    }

    /// Fails if a deletion waits for its COMMIT. Otherwise none can follow in this transaction.
    pub(super) fn rule_out_deletion(&mut self) -> Result<(), Refusal> {
        let open = self.opened()?;
        if open.deletion == Deletion::Requested {
            return Err(self.abort_deletion());
        }
        open.deletion = Deletion::NotPossible;
        Ok(())
    }

    /// Rolls the transaction back. dqlite would silently commit its writes and keep the database,
    /// but here a COMMIT that succeeds has done all that was asked.
    fn abort_deletion(&mut self) -> Refusal {
        if let Some(open) = &mut self.open {
            open.deletion = Deletion::NotPossible;
            open.session.roll_back("it had other statements beside PRAGMA delete_database");
        }
        Refusal::new(code::ERROR, NOT_ALONE)
    }

    async fn ask_for_deletion(&mut self) -> Result<(), Refusal> {
        let name = self.opened()?.session.name().clone();
        self.client.require(AdminAction::drop_database(name.as_str()).need).await?;
        let open = self.opened()?;
        if !open.session.in_transaction() || !open.session.holds_write_slot() {
            return Err(Refusal::new(code::ERROR, NEEDS_SLOT));
        }
        if open.deletion == Deletion::NotPossible {
            return Err(Refusal::new(code::ERROR, NOT_ALONE));
        }
        open.deletion = Deletion::Requested;
        Ok(())
    }

    async fn delete(&mut self, cancel: &Cancel) -> Result<(), Refusal> {
        self.opened()?.deletion = Deletion::NotPossible;
        let dropped = self.drop_open_database().await;
        if dropped.as_ref().is_err_and(|refusal| refusal.code == code::OUTCOME_UNKNOWN) {
            // The drop may still succeed, so no later answer may say that it was rolled back.
            self.close();
        } else if dropped.is_err() {
            self.fail_commit("its database could not be deleted", cancel).await?;
        }
        dropped
    }

    /// Ends the transaction as a failed COMMIT does. So no second COMMIT reports success, and the
    /// next user of a pooled connection does not write into it.
    async fn fail_commit(&mut self, why: &str, cancel: &Cancel) -> Result<(), Refusal> {
        let open = self.opened()?;
        open.deletion = Deletion::NotPossible;
        if open.session.client_has_transaction() {
            open.session.roll_back(why);
            let _ = open.session.execute("COMMIT", || Ok(Vec::new()), None, cancel).await;
        }
        Ok(())
    }

    async fn drop_open_database(&mut self) -> Result<(), Refusal> {
        let session = &self.opened()?.session;
        let (name, id) = (session.name().clone(), session.database_id());
        let operation = AdminAction::drop_database(name.as_str());
        self.client.require(operation.need).await?;

        // An operator may have given the name to another database, which must stay.
        if self.client.member().catalog().by_name(&name).is_none_or(|store| store.id() != id) {
            let why = format!("the database {name} was dropped, renamed or replaced meanwhile");
            return Err(Failure::DatabaseGone(why).into());
        }
        self.client.audit(&operation);
        databases::drop(&self.client.context, &name).await?;
        Ok(())
    }

    /// Creates the open database again if it is gone. In dqlite, the connections to a deleted
    /// database continue with an empty one, and host programs keep them in their pools.
    pub(super) async fn recreate_if_deleted(&mut self) -> Result<(), Refusal> {
        // Quire's own clients send Hello, and expect an error that says what has happened.
        let Some(open) = self.open.as_ref().filter(|_| self.version == 0) else { return Ok(()) };
        let member = self.client.member();
        let name = open.session.name();
        if open.session.client_has_transaction() || member.catalog().by_name(name).is_some() {
            return Ok(());
        }

        let creation = AdminAction::create_database(name.as_str());
        if self.client.has(creation.need) {
            self.client.audit(&creation);
            let (member, name) = (member.clone(), name.clone());
            Box::pin(member.open_database(&name)).await?;
        }
        Ok(())
    }
}
