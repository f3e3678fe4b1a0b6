//! Requests that manage databases, users and tokens. The leader carries them out and logs them.

use hyper::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::access::{AccessNeed, Accounts, ExpectedUser, PEERS_UNCHECKED, TokenScope, UserChange};
use crate::backup::schedule;
use crate::member::{Failure, copies, losses};
use crate::server::admin::{AdminAction, databases};
use crate::server::http::options::check_no_body;
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_base::ReadLevel;
use quire_cli::api::answers::{
    AccessChange, ClearedLoss, ConfirmedCopy, Invitation, RestoredGrants, Users,
};
use quire_client::ScheduleStatus;

/// Has the leader write `line` to the audit log and run `change`. Answers with its result.
pub(super) async fn run_audited<T: Serialize, F>(
    call: &HttpRequest,
    line: String,
    change: impl Fn() -> F,
) -> HttpResult
where
    F: Future<Output = Result<T, Failure>>,
{
    let operation = AdminAction::on_cluster(line);
    call.at_leader(|| async {
        call.client.audit(&operation);
        let result = serde_json::to_value(change().await?).unwrap_or_default();
        Ok(json(&if result.is_null() { json!({}) } else { result }))
    })
    .await
}

pub(super) async fn list_schedules(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    call.at_leader(|| async {
        let all = schedule::read(call.member(), ReadLevel::Linearizable).await?;
        let describe = |ScheduleStatus { schedule, succeeded_ms, error, .. }| {
            json!({
                "database": schedule.database.to_string(),
                "destination": schedule.destination.to_string(),
                "every_seconds": schedule.every_ms as f64 / 1000.0,
                "keep": schedule.keep,
                "succeeded_at": (succeeded_ms > 0).then_some(succeeded_ms / 1000),
                "error": Some(error.to_string()).filter(|error| !error.is_empty()),
            })
        };
        Ok(json(&json!({ "schedules": all.into_iter().map(describe).collect::<Vec<_>>() })))
    })
    .await
}

/// Creates a database, unless it exists. So a client may repeat the request.
pub(super) async fn create_database(call: HttpRequest) -> HttpResult {
    let name = call.database()?;
    let creation = AdminAction::create_database(name.as_str());
    call.client.require(creation.need).await?;
    // Some clients always send a JSON object. Any other body was meant as the database's content.
    let body = call.read_body().await?;
    if !body.trim_ascii_start().starts_with(b"{") && check_no_body(&call.head, body).is_err() {
        let why = "this path takes no body: send an SQLite file to /db/NAME/file";
        return Err(Problem::bad_request(why));
    }

    call.at_leader(|| async {
        let member = call.member();
        let is_new = matches!(member.existing(&name).await, Err(Failure::NoDatabase(_)));
        if is_new {
            call.client.audit(&creation);
        }
        member.open_database(&name).await?;
        let mut response = json(&json!({ "created": is_new }));
        *response.status_mut() = if is_new { StatusCode::CREATED } else { StatusCode::OK };
        Ok(response)
    })
    .await
}

pub(super) async fn drop_database(call: HttpRequest) -> HttpResult {
    let operation = AdminAction::drop_database(call.database_text());
    call.client.require(operation.need).await?;
    let name = call.database_to_destroy()?;
    let drop = || async {
        let (roles, tokens) = databases::drop(call.context(), &name).await?;
        let has_removed = !roles.is_empty() || !tokens.is_empty();
        Ok(has_removed.then(|| json!({ "removed_roles": roles, "removed_tokens": tokens })))
    };
    run_audited(&call, operation.audit_line, drop).await
}

pub(super) async fn bring_grants_back(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.database()?;
    let bring = || async {
        Ok(RestoredGrants { count: databases::bring_grants_back(call.context(), &name).await? })
    };
    run_audited(&call, format!("bring back the roles and tokens of the dropped {name}"), bring)
        .await
}

pub(super) async fn list_users(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    call.at_leader(|| async {
        let rules = call.context().access.rules();
        Ok(json(&Users { access: rules.access(), users: rules.users() }))
    })
    .await
}

pub(super) async fn export_accounts(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    run_audited(&call, "export the users".to_owned(), || call.context().access.export_accounts())
        .await
}

pub(super) async fn import_accounts(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let (accounts, access): (Accounts, _) = (call.read_json().await?, &call.context().access);
    let is_on = accounts.turns_access_on();
    let warning = (is_on && !access.checks_peers()).then_some(PEERS_UNCHECKED);
    let import = || async {
        access.import_accounts(&accounts).await?;
        Ok(AccessChange { token: None, warning: warning.map(str::to_owned) })
    };
    let and = if is_on { ", and turn access control on" } else { "" };
    run_audited(&call, format!("import {} users{and}", accounts.users.len()), import).await
}

pub(super) async fn put_user(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.variable("name");
    let change: UserChange = call.read_json().await?;
    let roles = change.roles.as_ref().map(|roles| format!(" with the roles {roles:?}"));
    let line = format!("add or change the user {name}{}", roles.unwrap_or_default());
    let expected = match (call.flag("add")?, call.flag("change")?) {
        (true, false) => ExpectedUser::New,
        (false, true) => ExpectedUser::Existing,
        _ => ExpectedUser::Any,
    };
    run_audited(&call, line, || call.context().access.put_user(name, &change, expected)).await
}

pub(super) async fn remove_user(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.variable("name");
    run_audited(&call, format!("remove the user {name}"), || {
        call.context().access.remove_user(name)
    })
    .await
}

pub(super) async fn add_token(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.variable("name");
    let scope: TokenScope = call.read_json().await?;
    let access = &call.context().access;
    let add = || async {
        let token = access.add_token(name, &scope).await?;
        Ok(AccessChange { token: Some(token), warning: scope.warning(&access.rules(), name) })
    };
    run_audited(&call, format!("make a token for the user {name}"), add).await
}

pub(super) async fn remove_token(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    // An operator may paste the whole token. Only its id may reach the log.
    let given = call.variable("id");
    let id = given.split('_').nth(1).unwrap_or(given);
    run_audited(&call, format!("remove the token {id}"), || call.context().access.remove_token(id))
        .await
}

pub(super) async fn set_access(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(tag = "access", rename_all = "lowercase")]
    enum AccessBody {
        Open,
        Users,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let is_on = matches!(call.read_json().await?, AccessBody::Users);
    let access = &call.context().access;
    let warning = (is_on && !access.checks_peers()).then_some(PEERS_UNCHECKED);
    let turn = || async {
        Ok(AccessChange {
            token: access.set_enabled(is_on).await?,
            warning: warning.map(str::to_owned),
        })
    };
    run_audited(&call, format!("turn access control {}", if is_on { "on" } else { "off" }), turn)
        .await
}

pub(super) async fn invite(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let invite = || async { Ok(Invitation { invitation: call.context().access.invite().await? }) };
    run_audited(&call, "invite a node".to_owned(), invite).await
}

pub(super) async fn rename_certificate(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct CertificateBody {
        name: String,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let id = call.variable("id").parse();
    let id = id.map_err(|_| Problem::bad_request("a node's id is a number"))?;
    let CertificateBody { name } = call.read_json().await?;
    let line = format!("demand a certificate for {name} from node {id}");
    run_audited(&call, line, || call.context().access.rename_certificate(id, &name)).await
}

pub(super) async fn confirm_copy(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let confirm =
        || async { Ok(ConfirmedCopy { confirmed: copies::confirm(call.member()).await? }) };
    run_audited(&call, "confirm that this copy has replaced its original".to_owned(), confirm).await
}

pub(super) async fn clear_losses(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let clear = || async { Ok(ClearedLoss { cleared: losses::clear(call.member()).await? }) };
    run_audited(&call, "clear the record of lost writes".to_owned(), clear).await
}
