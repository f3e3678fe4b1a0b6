//! Decides whether a rolling upgrade (*rollout*) may continue in a cluster without a leader.
//!
//! If a bad release has crashed most members, only their restart with another release brings a
//! leader back. A rollout that waited for a leader first would never reach them.
//!
//! *Invariant*: only a refused connection shows that a member is down. After any other failure it
//! may run and serve, and the fault may be this node's.

use std::fmt::Write as _;

use super::contacts::REFUSED;
use quire_base::address;
use quire_base::quorum::Reachability;

pub(crate) struct Outage {
    /// The address and last ping of each voter, or of each initial member of a new cluster.
    pub pings: Vec<(String, Reachability)>,
    /// How many of them must run.
    pub needed: usize,
}

impl Outage {
    /// A new cluster needs all its initial members. But one whose ping fails other than by a
    /// refused connection may belong to a running cluster, which this empty node has not found.
    pub(super) fn of_founders(pings: Vec<(String, Reachability)>) -> Outage {
        let known = [Reachability::Answers, Outage::refusal()];
        let is_new = pings.iter().all(|(_, ping)| known.contains(ping));
        Outage { needed: if is_new { pings.len() } else { 0 }, pings }
    }

    fn refusal() -> Reachability {
        Reachability::Unreachable(REFUSED.to_owned())
    }

    /// True if too many members are down, so that the restart of any member costs nothing.
    pub(crate) fn needs_restarts(&self) -> bool {
        let down = self.pings.iter().filter(|(_, ping)| *ping == Outage::refusal()).count();
        self.pings.len() - down < self.needed
    }

    /// Returns advice to append to the readiness probe's response, if the unreachable members are
    /// pods. Kubernetes replaces no pod while an updated one is not ready.
    pub(crate) fn advice_for_kubernetes(&self) -> Option<String> {
        let unreachable = self.pings.iter().filter(|(_, ping)| *ping != Reachability::Answers);
        let mut pods = String::new();
        let mut namespace = None;
        for (address, _) in unreachable {
            let labels = Vec::from_iter(address::host(address::for_members(address)).split('.'));
            if let [pod, _, of, "svc", ..] = labels[..] {
                namespace = Some(of);
                let _ = write!(pods, " {pod}");
            }
        }
        let command = format!("kubectl delete pod --namespace {}{pods}", namespace?);
        Some(format!("; if these pods still have a release that does not start, run `{command}`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a` answers, `r` refuses, and `n` has no address.
    fn outage(letters: &str, needed: usize) -> Outage {
        let ping = |(number, letter)| {
            let ping = match letter {
                'a' => Reachability::Answers,
                'r' => Outage::refusal(),
                _ => Reachability::Unreachable("has no address".to_owned()),
            };
            (format!("db-{number}.db-members.shop.svc.cluster.local:9001"), ping)
        };
        Outage { pings: letters.chars().enumerate().map(ping).collect(), needed }
    }

    #[test]
    fn a_rollout_goes_on_only_if_too_many_members_refuse() {
        for (letters, needed, goes_on) in [
            ("rra", 2, true),
            ("raa", 2, false),
            ("rna", 2, false),
            ("nna", 2, false),
            ("rrraa", 3, true),
        ] {
            assert_eq!(outage(letters, needed).needs_restarts(), goes_on, "{letters} {needed}");
        }
    }

    #[test]
    fn a_new_cluster_needs_all_founders() {
        for (letters, goes_on) in
            [("ra", true), ("rr", true), ("aa", false), ("rn", false), ("", false)]
        {
            let founders = Outage::of_founders(outage(letters, 0).pings);
            assert_eq!(founders.needs_restarts(), goes_on, "{letters}");
        }
    }

    #[test]
    fn the_advice_names_the_unreachable_pods() {
        let advice = outage("nna", 2).advice_for_kubernetes().unwrap();
        assert!(advice.ends_with("`kubectl delete pod --namespace shop db-0 db-1`"), "{advice}");
        let servers = Outage { pings: vec![("db1:9001".to_owned(), Outage::refusal())], needed: 1 };
        assert_eq!(servers.advice_for_kubernetes(), None);
    }
}
