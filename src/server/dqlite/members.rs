//! Requests of clients that change the members of the cluster.

use std::sync::Arc;

use crate::member::Member;
use crate::raft::ChangeFailure;
use crate::raft::names::{LOOKUP_MAX, NameService as _, SystemNameService};
use crate::server::context::ConnectionContext;
use quire_base::{Role, address};
use quire_client::wire::{Request, Text, code};

use super::refusal::Refusal;

impl From<ChangeFailure> for Refusal {
    fn from(failure: ChangeFailure) -> Refusal {
        let code = match &failure {
            ChangeFailure::NotLeader => code::NOT_LEADER,
            ChangeFailure::LeadershipLost => code::OUTCOME_UNKNOWN,
            ChangeFailure::InProgress | ChangeFailure::SuccessorNotReady(_) => code::BUSY,
            _ => code::ERROR,
        };
        Refusal { code, text: failure.to_string() }
    }
}

/// Runs a change in its own task, so that it finishes even if the client disconnects. A leadership
/// transfer pauses all writes, and would leave them paused if it stopped half-way.
/// `membership_permits` limits the number of such tasks.
pub(super) async fn change(context: &ConnectionContext, request: Request) -> Result<(), Refusal> {
    let (member, permit) =
        (context.member.clone(), context.membership_permits.clone().acquire_owned().await);
    let task = tokio::spawn(async move {
        let _permit = permit;
        run(&member, request).await
    });
    task.await.unwrap_or_else(|_| Err(ChangeFailure::LeadershipLost.into()))
}

async fn run(member: &Arc<Member>, request: Request) -> Result<(), Refusal> {
    match request {
        Request::Add { id, address } => {
            // Checks leadership first, so that a follower answers "not leader" for any address.
            member.leading_term()?;
            let address = check_address(member, &address).await?;
            member.add_member(id, address).await?;
        }
        Request::Assign { id, role } => {
            member.leading_term()?;
            let role = Role::from_code(role.unwrap_or(Role::Voter.code()));
            let role = role.ok_or(ChangeFailure::RoleNotValid)?;
            member.assign_role(id, role).await?;
        }
        Request::Remove { id } => member.remove_member(id).await?,
        Request::Replace { old, new } => member.replace_member(old, new).await?,
        Request::Transfer { id } => member.transfer_to(id).await?,
        _ => return Err(Refusal::new(code::PARSE, code::UNKNOWN_REQUEST)),
    }
    Ok(())
}

/// Checks that other nodes can dial the address of a new member.
async fn check_address<'a>(member: &Member, address: &'a Text) -> Result<&'a str, Refusal> {
    let refuse = |why: String| Refusal::new(code::ERROR, why);
    let address = address.as_str().ok_or_else(|| refuse("the address is not UTF-8".to_owned()))?;
    if member.config().hosted.is_some() {
        return address::check_opaque(address).map(|()| address).map_err(refuse);
    }
    address::check(address).map_err(refuse)?;
    if address::has_host_name(address) {
        // Bypass the cache of names, because the operator may just have corrected the DNS entry.
        // The cache is filled meanwhile, so that the node can connect once it has the member.
        let (asked, ()) = tokio::join!(
            tokio::time::timeout(LOOKUP_MAX, SystemNameService.look_up(address)),
            member.network().identity().wait_for_name(address),
        );
        if !matches!(asked, Ok(Ok(found)) if !found.is_empty()) {
            return Err(refuse(format!("this node cannot resolve \"{address}\" to an IP address")));
        }
    }
    Ok(address)
}
