//! `/readyz?follower`, for a proxy that cannot take a request back from a frozen leader. A follower
//! can, so such a proxy sends its requests to followers.

use std::sync::Arc;

use axum::extract::State;
use hyper::http::{StatusCode, Uri};

use crate::server::context::ConnectionContext;
use crate::server::http::options;
use crate::server::http::problem::{Answer, typed};

use super::state;

pub(super) async fn ready(State(context): State<Arc<ConnectionContext>>, uri: Uri) -> Answer {
    if options::flag(&uri, "follower")? && context.member.leading_term().is_ok() {
        let mut response = typed("text/plain", "unavailable: this node leads\n");
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        return Ok(response);
    }
    state::ready(State(context), uri).await
}
