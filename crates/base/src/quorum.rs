//! Sentence that explains why there is no leader: which members answer, why the rest does not, and
//! how many votes are missing. Nodes and clients use the same sentence.
//!
//! *Invariant*: the sentence contains no timestamp, so the same situation gives the same sentence.

use std::time::Duration;

use crate::phrases::NO_LEADER;

/// While a majority answers, this time without a leader needs no warning. An election between
/// distant members or on slow disks takes several seconds.
pub const ELECTION_PATIENCE: Duration = Duration::from_secs(10);

/// End of the sentence if a majority answers.
pub const MAJORITY_ADVICE: &str =
    "; if this lasts, check the network between the members, and their disks";

/// Result of the last contact with a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reachability {
    Answers,
    /// No answer, with the cause, such as `refused the connection`.
    Unreachable(String),
}

/// Number of votes that make a majority of `voters`.
pub const fn votes_needed(voters: usize) -> usize {
    voters / 2 + 1
}

fn plural<'a>(count: usize, one: &'a str, more: &'a str) -> &'a str {
    if count == 1 { one } else { more }
}

/// Builds the sentence that explains why there is no leader. If the membership is `known`,
/// `members` are the voters. Otherwise `members` are the addresses that were tried, and the
/// sentence says nothing about votes.
pub fn no_leader(members: &[(String, Reachability)], known: bool) -> String {
    let answering = members.iter().filter(|(_, contact)| *contact == Reachability::Answers);
    let answering: Vec<&str> = answering.map(|(address, _)| address.as_str()).collect();
    let what = if known { "member" } else { "address" };
    let whats = if known { "members" } else { "addresses" };
    let (count, of) = (answering.len(), members.len());
    let mut text = format!(
        "{NO_LEADER}: {count} of {of} {} {}",
        plural(of, what, whats),
        plural(count, "answers", "answer")
    );
    if count > 0 {
        text.push_str(&format!(" ({})", answering.join(", ")));
    }
    let unreachable: Vec<String> = members
        .iter()
        .filter_map(|(address, contact)| match contact {
            Reachability::Answers => None,
            Reachability::Unreachable(how) => Some(format!("{address} {how}")),
        })
        .collect();
    if !unreachable.is_empty() {
        text.push_str("; ");
        text.push_str(&unreachable.join(", "));
    }
    if known && of > 0 {
        let needed = votes_needed(of);
        let votes = plural(needed, "vote is", "votes are");
        match needed.saturating_sub(count) {
            // Members that answer the caller may still be cut off from each other.
            0 => text.push_str(&format!("; {needed} {votes} needed{MAJORITY_ADVICE}")),
            missing => text.push_str(&format!(
                "; {needed} {votes} needed, {missing} more {} missing",
                plural(missing, "is", "are")
            )),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unreachable(how: &str) -> Reachability {
        Reachability::Unreachable(how.to_owned())
    }

    #[test]
    fn the_sentence() {
        let three = [
            ("a:1".to_owned(), Reachability::Answers),
            ("b:2".to_owned(), unreachable("refused the connection")),
            ("c:3".to_owned(), unreachable("did not answer in 2 s")),
        ];
        assert_eq!(
            no_leader(&three, true),
            "no leader: 1 of 3 members answers (a:1); b:2 refused the connection, c:3 did not \
             answer in 2 s; 2 votes are needed, 1 more is missing"
        );
        assert_eq!(
            no_leader(&three, false),
            "no leader: 1 of 3 addresses answers (a:1); b:2 refused the connection, c:3 did not \
             answer in 2 s"
        );
        assert_eq!(
            no_leader(&[("a:1".to_owned(), unreachable("is gone"))], true),
            "no leader: 0 of 1 member answer; a:1 is gone; 1 vote is needed, 1 more is missing"
        );
        let two: Vec<_> = ["a:1", "b:2"].map(|a| (a.to_owned(), Reachability::Answers)).into();
        assert_eq!(
            no_leader(&two, true),
            "no leader: 2 of 2 members answer (a:1, b:2); 2 votes are needed; if this lasts, check \
             the network between the members, and their disks"
        );
    }
}
