//! Errors, with their statuses and codes.

use super::lost::{LostPosition, ResumePoint};
use crate::db::DbError;
use crate::feed::{Kind, Position};
use crate::log;
use quire_base::phrases;

pub(super) const NO_LOG: &str = "NO_LOG";
const REWOUND: &str = "REWOUND";
pub(super) const CONDITION_FAILED: &str = "CONDITION_FAILED";

/// The reason why a request has failed. Except with status 504, the request has written nothing.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// The HTTP status.
    pub status: u16,
    /// Name of the reason, such as `WRONG_VERSION`.
    pub code: &'static str,
    /// The reason, for people.
    pub message: String,
    /// The database's error, if that is the whole reason. The node may then give more detail.
    pub cause: Option<DbError>,
    /// The position that has caused status 410.
    pub lost: Option<Box<LostPosition>>,
    /// One more field of the JSON.
    pub(super) detail: Option<(&'static str, u64)>,
    /// Number of internal statements that precede the client's in the failed batch.
    pub(super) internal_statements: usize,
}

impl Refusal {
    pub(super) fn new(status: u16, code: &'static str, message: impl Into<String>) -> Refusal {
        let message = message.into();
        Refusal {
            status,
            code,
            message,
            cause: None,
            lost: None,
            detail: None,
            internal_statements: 0,
        }
    }

    pub(super) fn bad(message: impl Into<String>) -> Refusal {
        Refusal::new(400, "BAD_REQUEST", message)
    }

    pub(super) fn fenced() -> Refusal {
        Refusal::new(409, "FENCED", "the lease has ended, or has another owner")
    }

    pub(super) fn no_log(name: &str) -> Refusal {
        let why = format!("there is no log {name}: create it with PUT /db/DB/logs/NAME");
        Refusal::new(404, NO_LOG, why)
    }

    pub(super) fn rewound(position: u64, head: u64) -> Refusal {
        let why = crate::log::Error::BeyondHead { position, head }.to_string();
        Refusal { detail: Some(("head", head)), ..Refusal::new(410, REWOUND, why) }
    }

    /// Records which position was checked, if the refusal says that it is lost.
    pub(super) fn with_lost_position(
        mut self,
        kind: Kind,
        log: &str,
        position: Position,
    ) -> Refusal {
        if self.code == REWOUND {
            let log = log.to_owned();
            self.lost =
                Some(Box::new(LostPosition { kind, log, position, resume: ResumePoint::Unknown }));
        }
        self
    }

    /// Returns the body of the answer.
    pub fn json(&self) -> String {
        let mut json = serde_json::json!({ "code": self.code, "message": self.message });
        if let Some((name, number)) = self.detail {
            json[name] = number.into();
        }
        if let Some(lost) = &self.lost {
            json["message"] = format!("{} {}", self.message, lost.resume.advice()).into();
            json["resume_after"] = lost.resume.proven().map(|it| it.to_string()).into();
            json["restored_head"] = lost.resume.unproven().map(|it| it.to_string()).into();
        }
        json.to_string()
    }

    /// Rewrites the node's message about [`Refusal::cause`], so that the failed statement is
    /// numbered as in the client's request, without the internal statements.
    pub fn renumber(&self, message: &str) -> String {
        match phrases::split_batch(message) {
            Some((number, why)) if (1..number).contains(&self.internal_statements) => {
                format!("statement {}: {why}", number - self.internal_statements)
            }
            Some((_, why)) => why.to_owned(),
            None => message.to_owned(),
        }
    }
}

impl From<DbError> for Refusal {
    fn from(error: DbError) -> Refusal {
        let (status, code) = match error {
            DbError::Unmet { .. } => (409, CONDITION_FAILED),
            DbError::Duplicate { .. } => (409, "SQLITE_CONSTRAINT"),
            DbError::OutcomeUnknown(_) => (504, "OUTCOME_UNKNOWN"),
            DbError::Busy(_) => (503, "SQLITE_BUSY"),
            DbError::Lost(_) => (503, "UNAVAILABLE"),
            DbError::Refused(_) => (400, "REFUSED"),
        };
        let plain = Refusal::new(status, code, error.to_string());
        Refusal { cause: Some(error), ..plain }
    }
}

impl From<log::Error> for Refusal {
    fn from(error: log::Error) -> Refusal {
        match error {
            log::Error::Db(error) => error.into(),
            log::Error::Gone(name) => Refusal::no_log(&name),
            log::Error::BeyondHead { position, head } => Refusal::rewound(position, head),
            other => Refusal::bad(other.to_string()),
        }
    }
}
