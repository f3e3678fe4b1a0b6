//! An error as an HTTP answer: `{"code": .., "message": ..}`.
//!
//! *Invariant*: status 503 means that nothing was executed. Status 504 means that it is unknown.

use axum::response::{IntoResponse, Response};
use hyper::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::http::{HeaderValue, StatusCode};
use rusqlite::ffi;
use serde::Serialize;

use crate::access::Denial;
use crate::member::Failure;
use crate::server::client::ClientError;
use crate::server::client::one_shot::unused::LostStateError;
use crate::sqlite::{OnceRequest, SqlError};
use quire_base::memory::MemoryExhausted;
pub(crate) use quire_cli::api::CODE_HEADER;

/// libSQL's clients read an error only with exactly this content type.
pub(crate) const JSON: &str = "application/json";
pub(crate) const BACKUP: &str = "application/zstd";
pub(crate) const EVENTS: &str = "text/event-stream";

pub(crate) const NOT_LEADER: &str = "NOT_LEADER";
pub(crate) const OUTCOME_UNKNOWN: &str = "OUTCOME_UNKNOWN";
pub(crate) const TRANSACTION_LOST: &str = "TRANSACTION_LOST";
pub(crate) const KEY_FORGOTTEN: &str = "KEY_FORGOTTEN";
pub(crate) const KEY_INVALID: &str = "KEY_INVALID";
pub(crate) const STREAM_EXPIRED: &str = "STREAM_EXPIRED";

/// Names of SQLite's primary codes, from 1 on.
const SQLITE_CODES: &str = "SQLITE_ERROR SQLITE_INTERNAL SQLITE_PERM SQLITE_ABORT SQLITE_BUSY \
    SQLITE_LOCKED SQLITE_NOMEM SQLITE_READONLY SQLITE_INTERRUPT SQLITE_IOERR SQLITE_CORRUPT \
    SQLITE_NOTFOUND SQLITE_FULL SQLITE_CANTOPEN SQLITE_PROTOCOL SQLITE_EMPTY SQLITE_SCHEMA \
    SQLITE_TOOBIG SQLITE_CONSTRAINT SQLITE_MISMATCH SQLITE_MISUSE SQLITE_NOLFS SQLITE_AUTH \
    SQLITE_FORMAT SQLITE_RANGE SQLITE_NOTADB";

/// Names of SQLite's extended codes for constraints, from 1 on.
const CONSTRAINT_CODES: &str = "SQLITE_CONSTRAINT_CHECK SQLITE_CONSTRAINT_COMMITHOOK \
    SQLITE_CONSTRAINT_FOREIGNKEY SQLITE_CONSTRAINT_FUNCTION SQLITE_CONSTRAINT_NOTNULL \
    SQLITE_CONSTRAINT_PRIMARYKEY SQLITE_CONSTRAINT_TRIGGER SQLITE_CONSTRAINT_UNIQUE \
    SQLITE_CONSTRAINT_VTAB SQLITE_CONSTRAINT_ROWID SQLITE_CONSTRAINT_PINNED \
    SQLITE_CONSTRAINT_DATATYPE";

pub(crate) type HttpResult = Result<Response, Problem>;

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Problem {
    #[serde(skip)]
    pub status: StatusCode,
    pub code: &'static str,
    pub message: String,
    /// SQLite's name for the kind of a constraint that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extended_code: Option<&'static str>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, code: &'static str, message: impl ToString) -> Problem {
        Problem { status, code, message: message.to_string(), extended_code: None }
    }

    pub(crate) fn bad(code: &'static str, message: impl ToString) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, code, message)
    }

    pub(crate) fn bad_request(message: impl ToString) -> Problem {
        Problem::bad("BAD_REQUEST", message)
    }

    pub(crate) fn ended_by_operator() -> Problem {
        Problem::bad("SQLITE_INTERRUPT", "an operator ended the request")
    }

    /// The request was not executed, and may succeed later or on another member.
    pub(crate) fn unavailable(code: &'static str, message: impl ToString) -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, code, message)
    }

    pub(crate) fn not_leader() -> Problem {
        Problem::unavailable(NOT_LEADER, "there is no leader now, and nothing was done: try again")
    }

    pub(crate) fn local_write() -> Problem {
        Problem::bad("SQLITE_READONLY", "@local only reads: leave it out of the URL")
    }

    pub(crate) fn unknown(why: impl std::fmt::Display) -> Problem {
        let message = format!("it is unknown whether the request was executed: {why}");
        Problem::new(StatusCode::GATEWAY_TIMEOUT, OUTCOME_UNKNOWN, message)
    }

    /// The client has gone, or does not read its answer.
    pub(crate) fn not_read() -> Problem {
        Problem::new(StatusCode::REQUEST_TIMEOUT, "TIMEOUT", "the client does not read its answer")
    }
}

impl From<SqlError> for Problem {
    fn from(error: SqlError) -> Problem {
        if error.code == OnceRequest::FORGOTTEN {
            return Problem::new(StatusCode::GONE, KEY_FORGOTTEN, error);
        }
        if error.is_id_reused() {
            return super::once::reused();
        }
        let status = match error.primary() {
            ffi::SQLITE_AUTH => StatusCode::FORBIDDEN,
            ffi::SQLITE_CONSTRAINT => StatusCode::CONFLICT,
            ffi::SQLITE_TOOBIG => StatusCode::PAYLOAD_TOO_LARGE,
            ffi::SQLITE_BUSY | ffi::SQLITE_NOMEM => StatusCode::SERVICE_UNAVAILABLE,
            ffi::SQLITE_FULL => StatusCode::INSUFFICIENT_STORAGE,
            ffi::SQLITE_IOERR | ffi::SQLITE_CORRUPT => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        };
        let name = |names: &'static str, at: i32| names.split(' ').nth((at - 1).try_into().ok()?);
        let code = name(SQLITE_CODES, error.primary()).unwrap_or("SQLITE_ERROR");
        let is_constraint = error.primary() == ffi::SQLITE_CONSTRAINT;
        let extended_code = name(CONSTRAINT_CODES, error.code >> 8).filter(|_| is_constraint);
        Problem { extended_code, ..Problem::new(status, code, error) }
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Problem {
        let (status, code) = match failure {
            Failure::Sql(error) => return error.into(),
            Failure::NotLeader => return Problem::not_leader(),
            Failure::LeadershipLost => return Problem::unknown("the leader has changed"),
            Failure::TransactionEnded(_) => (StatusCode::SERVICE_UNAVAILABLE, TRANSACTION_LOST),
            Failure::Busy => (StatusCode::SERVICE_UNAVAILABLE, "SQLITE_BUSY"),
            Failure::Damaged(_) | Failure::Stopped(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE")
            }
            Failure::NoDatabase(_) | Failure::DatabaseGone(_) => {
                (StatusCode::NOT_FOUND, "NO_DATABASE")
            }
            Failure::Refused(_) | Failure::TooManyDatabases(_) => {
                (StatusCode::BAD_REQUEST, "REFUSED")
            }
            Failure::BindParameters => (StatusCode::BAD_REQUEST, "ARGS_INVALID"),
            Failure::EmptyStatement => (StatusCode::BAD_REQUEST, "SQL_NO_STATEMENT"),
            Failure::NonemptyTail => {
                return Problem::bad("SQL_MANY_STATEMENTS", "the text has more than one statement");
            }
            Failure::Interrupted => (StatusCode::BAD_REQUEST, "SQLITE_INTERRUPT"),
            Failure::RequestIdMisuse(_) | Failure::AlreadyExecuted { .. } => {
                (StatusCode::UNPROCESSABLE_ENTITY, KEY_INVALID)
            }
        };
        Problem::new(status, code, failure)
    }
}

impl From<Denial> for Problem {
    fn from(denied: Denial) -> Problem {
        let (status, code) = match denied {
            Denial::PlainText => (StatusCode::FORBIDDEN, "TLS_REQUIRED"),
            Denial::Anonymous | Denial::Invalid => (StatusCode::UNAUTHORIZED, "UNAUTHORIZED"),
            Denial::Lacks(_) => (StatusCode::FORBIDDEN, "FORBIDDEN"),
            Denial::Outdated => (StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE"),
        };
        Problem::new(status, code, denied)
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        match error {
            ClientError::Denied(denied) => denied.into(),
            ClientError::NotServing(why) => Problem::unavailable(NOT_LEADER, why),
            ClientError::TooManyClients(why) => Problem::unavailable("TOO_MANY_CLIENTS", why),
            ClientError::Failed(failure) => failure.into(),
        }
    }
}

impl From<LostStateError> for Problem {
    fn from(missed: LostStateError) -> Problem {
        Problem::bad("SQL_INPUT_ERROR", missed.to_string())
    }
}

impl From<MemoryExhausted> for Problem {
    fn from(exhausted: MemoryExhausted) -> Problem {
        Problem::unavailable("SQLITE_NOMEM", exhausted)
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = json(&self);
        *response.status_mut() = self.status;
        let (headers, text) = (response.headers_mut(), HeaderValue::from_static);
        headers.insert(CODE_HEADER, text(self.code));
        match self.status {
            StatusCode::SERVICE_UNAVAILABLE => headers.insert(RETRY_AFTER, text("1")),
            StatusCode::UNAUTHORIZED => {
                headers.insert(WWW_AUTHENTICATE, text("Basic realm=\"quire\""))
            }
            _ => None,
        };
        response
    }
}

/// Makes an answer with status 200.
pub(crate) fn typed(content_type: &'static str, body: impl Into<axum::body::Body>) -> Response {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(crate) fn json(value: &impl Serialize) -> Response {
    typed(JSON, serde_json::to_string(value).unwrap_or_default() + "\n")
}
