//! Checks that a set that only grows is linearizable. Added elements stay, no others appear, and
//! all reads fit into one order.
//!
//! The checker compares only pairs of operations. Of two reads, one must have all elements of the
//! other. An add must come before each read that has its element, and after each read that lacks
//! it. These rules give an order, which must agree with the times of the operations. Pairs are
//! enough for that too: all times come from one clock, so a wrong order always shows in some pair.
//!
//! *Invariant*: the check is exact. It accepts a history if some order explains it, and only then.

use std::collections::{BTreeMap, BTreeSet};

use super::{Event, Outcome, SetOp, Violation};

type Adds<'a> = BTreeMap<i64, &'a Event<SetOp>>;

struct Read<'a> {
    event: &'a Event<SetOp>,
    elements: BTreeSet<i64>,
}

/// Returns a violation if no order explains the history. If the last read is called after all other
/// operations, success also proves that no acknowledged element is lost.
pub fn check(history: &[Event<SetOp>]) -> Result<(), Violation> {
    let adds = adds(history)?;
    let mut reads = Vec::new();
    for event in history.iter().filter(|event| event.outcome == Outcome::Done) {
        let SetOp::Read { elements } = &event.op else { continue };
        let unique: BTreeSet<i64> = elements.iter().copied().collect();
        if unique.len() != elements.len() {
            let twice =
                elements.iter().find(|one| elements.iter().filter(|e| e == one).count() > 1);
            let twice = twice.copied().unwrap_or_default();
            return violation(
                &format!("duplicate: {twice} is in the set more than once"),
                &[event],
            );
        }
        let read = Read { event, elements: unique };
        check_present(&read, &adds)?;
        check_absent(&read, &adds)?;
        reads.push(read);
    }
    check_chain(reads)
}

fn violation(what: &str, events: &[&Event<SetOp>]) -> Result<(), Violation> {
    let lines: String = events.iter().map(|event| format!("\n  {event}")).collect();
    Err(Violation(format!("set: {what}{lines}")))
}

fn adds(history: &[Event<SetOp>]) -> Result<Adds<'_>, Violation> {
    let mut adds = Adds::new();
    for event in history {
        let SetOp::Add { element } = event.op else { continue };
        if let Some(other) = adds.insert(element, event) {
            violation(
                &format!("not a history to check: {element} is added twice"),
                &[other, event],
            )?;
        }
    }
    Ok(adds)
}

/// Checks that each element of a read has an add. That add must not be refused, and must not be
/// called after the read returned.
fn check_present(read: &Read<'_>, adds: &Adds<'_>) -> Result<(), Violation> {
    for element in &read.elements {
        match adds.get(element) {
            None => violation(&format!("phantom: no client added {element}"), &[read.event])?,
            Some(add) if add.outcome == Outcome::Refused => {
                violation(&format!("refused, but there: {element}"), &[add, read.event])?;
            }
            Some(add) if read.event.precedes(add) => {
                violation(&format!("from the future: {element}"), &[read.event, add])?;
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that a read has every element that was certainly added. An add is certain if it was done
/// before the read, or before another add that the read includes.
fn check_absent(read: &Read<'_>, adds: &Adds<'_>) -> Result<(), Violation> {
    let present = read.elements.iter().filter_map(|element| adds.get(element));
    let last = present.max_by_key(|add| add.called);
    for (element, add) in adds.iter().filter(|(element, _)| !read.elements.contains(element)) {
        if add.precedes(read.event) {
            violation(&format!("lost: {element} is missing"), &[add, read.event])?;
        }
        if let Some(last) = last.filter(|last| add.precedes(last)) {
            let what = format!("out of order: {element} is missing where a later one is seen");
            violation(&what, &[add, last, read.event])?;
        }
    }
    Ok(())
}

/// Checks that of any two reads, one has all elements of the other. Also checks that a read has all
/// elements of each read that returned before it was called.
fn check_chain(mut reads: Vec<Read<'_>>) -> Result<(), Violation> {
    reads.sort_by_key(|read| read.elements.len());
    for pair in reads.windows(2) {
        let [small, large] = pair else { continue };
        if let Some(element) = small.elements.difference(&large.elements).next() {
            let what = match small.event.precedes(large.event) {
                true => format!("lost: {element} was seen and is gone"),
                false => format!("incompatible reads: each has what the other lacks, as {element}"),
            };
            violation(&what, &[small.event, large.event])?;
        }
    }
    // The loop goes from large reads to small ones. Of all reads with more elements than the
    // current group, `larger` is the one that returned first.
    let mut larger: Option<&Read<'_>> = None;
    for group in reads.chunk_by(|a, b| a.elements.len() == b.elements.len()).rev() {
        for read in group {
            if let Some(larger) = larger.filter(|larger| larger.event.precedes(read.event)) {
                let gone = larger.elements.difference(&read.elements).next();
                let what =
                    format!("lost: {} was seen and is gone", gone.copied().unwrap_or_default());
                violation(&what, &[larger.event, read.event])?;
            }
        }
        larger = larger.into_iter().chain(group).min_by_key(|read| read.event.returned);
    }
    Ok(())
}
