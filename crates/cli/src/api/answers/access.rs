//! Answers about users and tokens.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AccessMode {
    /// Access control is off.
    Open,
    #[default]
    Users,
}

/// Answer to `GET /users`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Users {
    pub access: AccessMode,
    pub users: Vec<UserInfo>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct UserInfo {
    pub name: String,
    pub has_password: bool,
    /// Role by database. `*` stands for all databases.
    pub roles: BTreeMap<String, String>,
    pub tokens: Vec<TokenInfo>,
}

/// A token's id and limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TokenInfo {
    pub id: String,
    pub database: Option<String>,
    pub role: Option<String>,
    /// Unix time, in seconds.
    pub expires: Option<i64>,
}

/// Answer to `GET /caller`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CallerInfo {
    /// `None` for a caller that is no user.
    pub user: Option<String>,
    pub is_admin: bool,
    /// Role by database, for those that the caller may read.
    pub roles: BTreeMap<String, String>,
    /// Only if the URL asks for a page.
    #[serde(flatten)]
    pub page: Option<CallerPage>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CallerPage {
    pub next: Option<String>,
    /// True if the caller may read all databases with the page's prefix, also later ones.
    pub reads_all: bool,
}

/// Answer to `POST /users/NAME/tokens`, `PUT /access` and `PUT /accounts`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AccessChange {
    /// The new token, if the request has made one.
    pub token: Option<String>,
    pub warning: Option<String>,
}

/// Answer to `POST /db/NAME/dropped-grants`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoredGrants {
    /// Number of the roles and tokens that are back.
    pub count: usize,
}
