//! Checks each read of all accounts of a bank:
//!
//! - The sum of the balances equals the initial sum.
//! - No balance is negative, unless the rules allow that.
//! - Some set of transfers *explains* the read: it turns the initial balances into those read.
//!
//! The set must contain each transfer that succeeded before the read was called, or that an earlier
//! read certainly saw. It must contain no refused transfer, and no transfer that was called after
//! the read returned.
//!
//! Any other transfer overlaps the read or has an unknown outcome, so the read may or may not have
//! seen it. A search tries the combinations of these transfers, and gives up after `STEPS_MAX`
//! steps. Then only the first two rules are checked for that read. The order of overlapping reads
//! is not checked here, but in [`adya`](super::adya) and [`register`](super::register).
//!
//! *Invariant*: a search that gives up reports no violation. [`ReadCounts`] counts explained reads.

use super::{BankOp, Event, Outcome, Violation};

/// Limit of steps in the search for the transfers that explain one read.
const STEPS_MAX: usize = 2_000;

/// Initial state and rules of the bank.
#[derive(Clone, Debug)]
pub struct Rules {
    /// Balances before the first transfer.
    pub start: Vec<i64>,
    /// True when a balance may be negative. Otherwise a negative balance is a violation.
    pub may_overdraw: bool,
}

/// Counts of the reads that a check covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCounts {
    pub reads: usize,
    /// Number of reads for which the search found a set of transfers that explains the balances.
    pub explained: usize,
}

impl ReadCounts {
    /// Returns an error if there were reads but none was explained. Then only the sums and the
    /// signs of the balances were checked.
    pub fn suffices(&self) -> Result<(), Violation> {
        if self.reads > 0 && self.explained == 0 {
            let reads = self.reads;
            return Err(Violation(format!("bank: not one of {reads} reads could be explained")));
        }
        Ok(())
    }
}

pub fn check(rules: &Rules, history: &[Event<BankOp>]) -> Result<ReadCounts, Violation> {
    let mut transfers = Transfers::new(rules, history)?;
    let mut reads: Vec<_> = history.iter().filter_map(balances).collect();
    // Sorted by call time, each read is checked after all reads that returned before its call.
    reads.sort_by_key(|(event, _)| event.called);
    let mut checked = ReadCounts { reads: reads.len(), explained: 0 };
    for (event, balances) in reads {
        check_sum(rules, event, balances)?;
        checked.explained += usize::from(transfers.explain(event, balances)?);
    }
    Ok(checked)
}

fn balances(event: &Event<BankOp>) -> Option<(&Event<BankOp>, &[i64])> {
    match &event.op {
        BankOp::Read { balances } if event.outcome == Outcome::Done => Some((event, balances)),
        _ => None,
    }
}

fn check_sum(rules: &Rules, event: &Event<BankOp>, balances: &[i64]) -> Result<(), Violation> {
    if balances.len() != rules.start.len() {
        let count = rules.start.len();
        return Err(Violation(format!("bank: accounts: there are {count} of them\n  {event}")));
    }
    let sum = |balances: &[i64]| balances.iter().map(|balance| i128::from(*balance)).sum::<i128>();
    let (is, was) = (sum(balances), sum(&rules.start));
    if is != was {
        return Err(Violation(format!("bank: total: it is {is} and was {was}\n  {event}")));
    }
    if let Some(account) = balances.iter().position(|balance| *balance < 0)
        && !rules.may_overdraw
    {
        let what = format!("bank: overdrawn: account {account} is below nothing\n  {event}");
        return Err(Violation(what));
    }
    Ok(())
}

struct Transfer<'a> {
    event: &'a Event<BankOp>,
    from: usize,
    to: usize,
    amount: i64,
    /// Time by which the transfer has certainly happened: when it returned with success, or when a
    /// read that saw it returned. `None` if neither is known.
    certain: Option<u64>,
}

/// State of the transfers while the reads are checked in order.
struct Transfers<'a> {
    /// Transfers in the order of their calls. The first `begun` of them count as started: they were
    /// called before one of the reads checked so far returned.
    all: Vec<Transfer<'a>>,
    begun: usize,
    /// Indexes in `all` of the started transfers that the current read may or may not see.
    pending: Vec<usize>,
    /// Balances after all started transfers that are not in `pending`.
    settled: Vec<i64>,
}

impl<'a> Transfers<'a> {
    fn new(rules: &Rules, history: &'a [Event<BankOp>]) -> Result<Transfers<'a>, Violation> {
        let mut all = Vec::new();
        for event in history.iter().filter(|event| event.outcome != Outcome::Refused) {
            let BankOp::Transfer { from, to, amount } = event.op else { continue };
            let (from, to) = (from as usize, to as usize);
            if from.max(to) >= rules.start.len() {
                let what = "bank: not a history to check: there is no such account";
                return Err(Violation(format!("{what}\n  {event}")));
            }
            let certain = (event.outcome == Outcome::Done).then_some(event.returned);
            if from != to && amount != 0 {
                all.push(Transfer { event, from, to, amount, certain });
            }
        }
        all.sort_by_key(|transfer| transfer.event.called);
        let settled = rules.start.clone();
        Ok(Transfers { all, begun: 0, pending: Vec::new(), settled })
    }

    /// Searches for a set of transfers that explains the read. Returns true if a set was found, and
    /// false if the search gave up first. Returns an error if no such set exists.
    fn explain(&mut self, read: &Event<BankOp>, balances: &[i64]) -> Result<bool, Violation> {
        while self.all.get(self.begun).is_some_and(|next| next.event.called <= read.returned) {
            self.pending.push(self.begun);
            self.begun += 1;
        }
        let (all, settled) = (&self.all, &mut self.settled);
        self.pending.retain(|at| {
            let Some(transfer) = all.get(*at) else { return false };
            let certain = transfer.certain.is_some_and(|since| since < read.called);
            if certain {
                transfer.apply(settled, 1);
            }
            !certain
        });
        let in_time = |at: &usize| {
            let transfer = all.get(*at)?;
            (transfer.event.called <= read.returned).then_some((*at, transfer))
        };
        let possible = self.pending.iter().filter_map(in_time).collect();
        let missing = balances.iter().zip(&self.settled).map(|(is, was)| is - was).collect();
        let mut puzzle = Puzzle { possible, missing, taken: Vec::new(), found: None, steps: 0 };
        let seen = match puzzle.solve(0) {
            Search::Over => puzzle.found,
            Search::Ambiguous => return Ok(true),
            Search::GivenUp => return Ok(puzzle.found.is_some()),
        };
        for at in seen.ok_or_else(|| self.unexplained(read))? {
            if let Some(transfer) = self.all.get_mut(at) {
                let since = transfer.certain.unwrap_or(read.returned);
                transfer.certain = Some(since.min(read.returned));
            }
        }
        Ok(true)
    }

    fn unexplained(&self, read: &Event<BankOp>) -> Violation {
        const SHOWN_MAX: usize = 12;
        let pending = self.pending.iter().filter_map(|at| self.all.get(*at));
        let lines = pending.rev().take(SHOWN_MAX).map(|transfer| format!("\n  {}", transfer.event));
        Violation(format!(
            "bank: unexplained: the balances are not the first ones and some transfers, all that \
             were done or seen before among them; without those that need not be there they are \
             {:?}\n  {read}\nof these {} any may be there or not:{}",
            self.settled,
            self.pending.len(),
            lines.collect::<String>(),
        ))
    }
}

impl Transfer<'_> {
    /// Adds the transfer to balances, or takes it back with a `sign` of -1.
    fn apply(&self, balances: &mut [i64], sign: i64) {
        for (account, amount) in [(self.from, -self.amount), (self.to, self.amount)] {
            if let Some(balance) = balances.get_mut(account) {
                *balance += sign * amount;
            }
        }
    }
}

/// Search for the transfers that explain the difference between read and settled balances.
struct Puzzle<'a> {
    possible: Vec<(usize, &'a Transfer<'a>)>,
    /// Amount that the undecided transfers (see `solve`) must still add to each account.
    missing: Vec<i64>,
    taken: Vec<usize>,
    found: Option<Vec<usize>>,
    steps: usize,
}

#[derive(PartialEq, Eq)]
enum Search {
    /// All cases were tried, and there is one solution or none.
    Over,
    /// Two different solutions were found.
    Ambiguous,
    /// The search took too many steps.
    GivenUp,
}

impl Puzzle<'_> {
    /// Continues the search. The first `decided` transfers in `possible` are already taken or left
    /// out. The rest are undecided. Tries the next transfer both ways.
    fn solve(&mut self, decided: usize) -> Search {
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Search::GivenUp;
        }
        if !self.can_be(decided) {
            return Search::Over;
        }
        self.narrowest_first(decided);
        let Some(&(at, transfer)) = self.possible.get(decided) else {
            // All transfers are decided, and `missing` is zero everywhere: `taken` is a solution.
            let first = self.found.is_none();
            self.found.get_or_insert_with(|| self.taken.clone());
            return if first { Search::Over } else { Search::Ambiguous };
        };
        transfer.apply(&mut self.missing, -1);
        self.taken.push(at);
        let with = self.solve(decided + 1);
        self.taken.pop();
        transfer.apply(&mut self.missing, 1);
        if with != Search::Over { with } else { self.solve(decided + 1) }
    }

    /// Returns true when, for each account, the `missing` amount lies between the least and the
    /// most that the undecided transfers can add.
    fn can_be(&self, decided: usize) -> bool {
        let mut bounds = vec![(0_i64, 0_i64); self.missing.len()];
        for (_, transfer) in self.possible.iter().skip(decided) {
            for (account, amount) in
                [(transfer.from, -transfer.amount), (transfer.to, transfer.amount)]
            {
                if let Some((least, most)) = bounds.get_mut(account) {
                    *least += amount.min(0);
                    *most += amount.max(0);
                }
            }
        }
        let fits =
            |(missing, (least, most)): (&i64, &(i64, i64))| least <= missing && missing <= most;
        self.missing.iter().zip(&bounds).all(fits)
    }

    /// Chooses the transfer to decide next, and moves it to index `decided`. The chosen transfer
    /// touches the account with the fewest undecided transfers.
    fn narrowest_first(&mut self, decided: usize) {
        let mut touching = vec![0_usize; self.missing.len()];
        for (_, transfer) in self.possible.iter().skip(decided) {
            for account in [transfer.from, transfer.to] {
                touching[account] += 1;
            }
        }
        let narrow = |(_, (_, transfer)): &(usize, &(usize, &Transfer<'_>))| {
            touching[transfer.from].min(touching[transfer.to])
        };
        let left = self.possible.iter().enumerate().skip(decided);
        if let Some((next, _)) = left.min_by_key(narrow) {
            self.possible.swap(decided, next);
        }
    }
}
