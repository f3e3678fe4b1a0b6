//! The request with which an operator clears the record of lost writes.

use serde_json::json;

use crate::access::Need;
use crate::member::losses;

use super::call::Call;
use super::problem::{Answer, json};

pub(super) async fn clear(call: Call) -> Answer {
    call.require(Need::ADMIN).await?;
    call.at_leader(|| async {
        call.audit("clear the record of lost writes");
        Ok(json(&json!({ "cleared": losses::clear(call.member()).await? })))
    })
    .await
}
