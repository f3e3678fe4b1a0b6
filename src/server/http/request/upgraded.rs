//! A request that has opened a WebSocket. The socket's messages are served as its caller.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::http::{Method, Request};
use serde::de::DeserializeOwned;

use crate::server::client::Client;
use crate::server::http::problem::Problem;
use crate::server::net::sockets::{CLOSED_FOR_ANOTHER, ConnectionPermit};
use quire_base::memory::Reservation;

use super::{HttpRequest, RequestParts, RequestSource, UnreadBody};

impl HttpRequest {
    /// Has the connection's task run `work` once the answer has upgraded the connection.
    pub(crate) fn continue_with(&self, work: BoxFuture<'static, ()>) {
        // A connection is upgraded once.
        let _ = self.connection.after_upgrade.try_send(work);
    }

    /// Waits until the node stops, evicts this idle connection, or finds no leader for it. A proxy
    /// can choose another member only for a new connection. Returns the reason.
    pub(crate) async fn must_close(&self) -> &'static str {
        tokio::select! {
            biased;
            () = self.stopped() => "the node stops",
            () = self.connection.permit.state().evicted() => CLOSED_FOR_ANOTHER,
            () = self.connection.found_no_leader.notified() => "this member has no leader",
        }
    }

    /// Returns a request of the same connection and database, by a caller with this token.
    pub(crate) fn with_token(&self, token: Option<&str>) -> HttpRequest {
        let mut client = self.client.clone();
        if let Some(token) =
            token.filter(|it| !it.is_empty() && client.origin.heeds_token_of(&client.caller))
        {
            client.caller.set_token(token);
        }
        self.derive(client, Request::new(Body::empty()))
    }

    /// Returns a request of the same caller to a route below its database.
    pub(crate) fn post(&self, route: &str, body: &serde_json::Value) -> HttpRequest {
        let base = self.name.as_ref().map(|name| format!("/db/{name}")).unwrap_or_default();
        let mut request = Request::new(Body::from(body.to_string()));
        *request.method_mut() = Method::POST;
        // The database's name was checked, so it has only characters that a path may have.
        *request.uri_mut() = format!("{base}/{route}").parse().unwrap_or_default();
        self.derive(self.client.clone(), request)
    }

    fn derive(&self, client: Client, request: Request<Body>) -> HttpRequest {
        let (head, body) = request.into_parts();
        let arrival =
            RequestSource { connection: self.connection.clone(), body: UnreadBody::new(body) };
        HttpRequest(Arc::new(RequestParts::new(arrival, head, client, self.name.clone())))
    }

    pub(crate) fn is_same(&self, other: &HttpRequest) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Counts one more client for `limits.connections`, until the result is dropped.
    pub(crate) fn permit_for_stream(&self) -> Result<Option<ConnectionPermit>, Problem> {
        Ok(self.client.take_permit(&self.connection.permit)?)
    }

    /// Parses a message like a body. Returns the memory that is charged for a large one.
    pub(crate) async fn parse_message<T: DeserializeOwned + Send + 'static>(
        &self,
        json: &Bytes,
    ) -> Result<(T, Option<Reservation>), Problem> {
        let parsed = self.parse(json).await;
        let held = self.held.lock().take();
        Ok((parsed?, held))
    }
}
