//! Answers about this node, its cluster and its sessions. They need no open database.

use crate::member::losses;
use quire_base::{address, millis};
use quire_client::wire::response::{NEVER_MS, NodeInfo, Status, StatusMember, UNKNOWN};
use quire_client::wire::{Response, Text, code};

use super::{DqliteConnection, Refusal};

impl DqliteConnection {
    /// On a hosted node: waits while a newly bootstrapped node listens for an existing cluster, and
    /// fails if there is one. go-dqlite would follow this node, and forget the other members.
    pub(super) async fn check_only_cluster(&mut self) -> Result<(), Refusal> {
        let member = self.client.member();
        let listening = member.network().identity().other_clusters().listening();
        if !listening.is_over() {
            Box::pin(listening.wait_for_end()).await;
        }
        if losses::is_second_cluster(member) {
            let why = "not leader: this node has founded a second cluster, and stops";
            return Err(Refusal::new(code::NOT_LEADER, why));
        }
        Ok(())
    }

    pub(super) async fn leader(&mut self) -> Response {
        self.client.member().outwait_election().await;
        let (id, listed) = self.client.member().leadership().leader.unwrap_or_default();
        self.claimed_to_lead = id == self.client.member().id();

        // A cluster that was started from copied data directories still lists the original's
        // addresses. A client that followed them would write to the original.
        let address = self.client.member().network().present_address(id, &listed);
        let address = Text::from(address::for_clients(&address));
        if self.legacy { Response::NodeLegacy { address } } else { Response::Node { id, address } }
    }

    pub(super) fn cluster(&self, format: u64) -> Response {
        if format > 1 {
            return Response::failure(code::PARSE, code::BAD_CLUSTER_FORMAT);
        }
        // Reads the members directly from Raft, because `Member` learns of a role change a little
        // later. A client may ask right after such a change.
        let nodes = self.client.member().core().view().members.into_iter();
        let nodes = nodes.map(|member| NodeInfo {
            id: member.id,
            address: Text::from(address::for_clients(&member.address)),
            role: (format == 1).then(|| member.role.code()),
        });
        Response::Nodes { nodes: nodes.collect() }
    }

    pub(super) fn describe(&self, format: u64) -> Response {
        if format != 0 {
            return Response::failure(code::PROTOCOL, code::BAD_FORMAT);
        }
        let described = self.client.member().description();
        let (failure_domain, weight) = (described.failure_domain, described.weight);
        Response::Metadata { failure_domain, weight }
    }

    pub(super) fn status(&self) -> Status {
        let text = |text: Option<String>| Text::from(text.unwrap_or_default());
        let status = self.client.member().status();
        let members = status.members.into_iter().map(|other| StatusMember {
            id: other.id,
            address: Text::from(address::for_clients(&other.address)),
            role: other.role.code(),
            answered_ms: other.answered.map_or(NEVER_MS, millis),
            last_error: text(other.trouble),
            missing_entries: other.behind.unwrap_or(UNKNOWN),
            room_bytes: other.room_bytes.unwrap_or(UNKNOWN),
        });
        Status {
            node: self.client.member().id(),
            term: status.term,
            leader: status.leader.unwrap_or_default(),
            heard_ms: status.heard.map_or(NEVER_MS, millis),
            members: members.collect(),
            why: text(status.why),
            wrong: text(status.wrong),
        }
    }

    pub(super) async fn schema(&mut self) -> Result<Response, Refusal> {
        match &self.client.context.schema {
            Some(reporter) => Ok(Response::SchemaOk(reporter.report().await)),
            None => Err(Refusal::new(code::ERROR, "this node has no schema gate")),
        }
    }

    pub(super) fn sessions(&self) -> Response {
        let context = &self.client.context;
        Response::SessionsOk(context.sessions.list(&context.member, self.record.number()))
    }

    /// Ends the session `id`, unless that is the operator's own.
    pub(super) async fn end_session(&mut self, id: u64) -> Result<Response, Refusal> {
        let sessions = &self.client.context.sessions;
        let ended = if id == self.record.number() { None } else { sessions.end(id).await };
        let why = || format!("there is no session {id} on this node: its client has disconnected");
        let ended = ended.ok_or_else(|| Refusal::new(code::NOTFOUND, why()))?;
        Ok(Response::SessionEnded { what: ended.code() })
    }
}
