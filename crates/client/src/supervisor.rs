//! Sends the requests of a supervisor (`quire run`), one after the other on one connection.

use std::time::Duration;

use tokio::time::Instant;

use crate::retry::attempt::{CallEffect, unexpected};
use crate::retry::op::Op;
use crate::transport::pool::LentConnection;
use crate::wire::supervisor::{SupervisorRequest, SupervisorResponse};
use crate::wire::{Request, Response};
use crate::{Client, DriverError};

/// A connection to the leader that no other call uses.
pub struct SupervisorConnection {
    client: Client,
    lent: Option<LentConnection>,
}

debug_fields!(SupervisorConnection {});

impl SupervisorConnection {
    /// Makes a connection, which connects at its first request.
    pub fn new(client: Client) -> SupervisorConnection {
        SupervisorConnection { client, lent: None }
    }

    /// True if the last request has succeeded. Only then may the next one be large, or be a later
    /// piece of a commit.
    pub fn is_open(&self) -> bool {
        self.lent.is_some()
    }

    /// Sends a request once if the connection is open. Otherwise searches for the leader, and
    /// repeats the request as needed.
    pub async fn send(
        &mut self,
        request: SupervisorRequest,
        within: Duration,
    ) -> Result<SupervisorResponse, DriverError> {
        let request = Request::Supervise(request);
        let deadline = Instant::now() + within;
        let (lent, response) = match self.lent.take() {
            Some(mut lent) => {
                let asked = async { lent.get()?.request(&request, deadline).await };
                let response = asked.await;
                let lost = |cause: &str| DriverError::OutcomeUnknown { cause: cause.to_owned() };
                (lent, response.map_err(|fault| lost(fault.cause()))?)
            }
            None => {
                let call = self.client.call(CallEffect::Read, deadline);
                self.client.inner.run(call, &Op::Plain(request)).await?
            }
        };
        match response {
            Response::SuperviseOk(answer) => {
                self.lent = Some(lent);
                Ok(answer)
            }
            Response::Failure { code, message } => {
                Err(DriverError::Sqlite { code, message: message.to_string() })
            }
            _ => Err(unexpected("no answer for a supervisor")),
        }
    }
}
