//! Checks that each register of a history is linearizable: each operation could have taken effect
//! at one moment between its call and its return. The algorithm is by Wing, Gong and Lowe.
//!
//! Each key is checked by itself. The checker goes through calls and returns in time order, and
//! keeps all possible `State`s of the register. An operation is *pending* between its call and
//! its return. The checker applies pending changes as late as possible: only when some operation
//! returns. It applies an operation that changes nothing as soon as the value fits, because that
//! loses no possible state. When an operation returns, all states without its effect are dropped.
//! If no state is left, no order explains the history.
//!
//! An *unknown operation* is one with an unknown outcome. It never returns, so it could take effect
//! at any later time. A state has *used* the operation if it took effect in that state. These rules
//! limit the number of states, and lose no order that explains the history:
//!
//! - unknown reads are ignored
//! - all values that no operation reads or compares count as one value
//! - an unknown change is ignored if no operation needs its result
//! - unknown operations with the same effect are interchangeable, so a state only counts them
//! - an unknown operation takes effect directly before an operation that needs it, or never
//! - state A *covers* state B if they differ only in that B has used additional unknown operations;
//!   B is then dropped
//!
//! *Invariant*: the check is exact, unless it returns the error "undecided". The history may then
//! be right or wrong. That error comes if a key has more than [`STATES_MAX`] states to examine, or
//! more than `UNDER_WAY_MAX` pending operations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Event, Outcome, RegisterOp, Violation};

/// Limit of states to examine for one key.
pub const STATES_MAX: usize = 4_000_000;

/// Limits on the number of states that the checker keeps at a time. At a limit, the checker keeps
/// the states that used the fewest unknown operations. If the check of a key fails after states
/// were dropped, it is repeated with the next limit. The first limit is nearly always enough for a
/// correct history.
const WIDTHS: [usize; 3] = [32, 2_048, usize::MAX];

/// Limit of pending operations on one key, without unknown ones.
const UNDER_WAY_MAX: usize = 128;

/// Returns a violation if no order explains the operations of a register.
pub fn check(history: &[Event<RegisterOp>]) -> Result<(), Violation> {
    let mut keys: BTreeMap<u32, Vec<&Event<RegisterOp>>> = BTreeMap::new();
    for event in history {
        keys.entry(key(&event.op)).or_default().push(event);
    }
    for (key, events) in keys {
        check_key(key, &events)?;
    }
    Ok(())
}

fn check_key(key: u32, events: &[&Event<RegisterOp>]) -> Result<(), Violation> {
    let mut checked = Ok(());
    for width in WIDTHS {
        let mut register = Register::new(key, events.to_vec(), width);
        checked = register.check();
        if checked.is_ok() || !register.dropped {
            break;
        }
    }
    checked
}

fn key(op: &RegisterOp) -> u32 {
    match op {
        RegisterOp::Read { key, .. }
        | RegisterOp::Write { key, .. }
        | RegisterOp::Swap { key, .. } => *key,
    }
}

/// Value of a register. `None` stands for all values that no operation reads or compares.
type Value = Option<i64>;

/// The change that an operation makes to the register, or the value that it saw.
#[derive(Clone, Copy)]
enum RegisterAccess {
    /// The operation changed the value. `from` is the old value that a swap required.
    Change { from: Option<i64>, to: Value },
    /// The operation saw this value.
    Saw(i64),
    /// The operation is a failed swap: the register did not hold this value.
    SawOther(i64),
}

impl RegisterAccess {
    fn of(op: &RegisterOp) -> RegisterAccess {
        match *op {
            RegisterOp::Read { value, .. } => RegisterAccess::Saw(value),
            RegisterOp::Write { value, .. } => {
                RegisterAccess::Change { from: None, to: Some(value) }
            }
            RegisterOp::Swap { from, swapped: false, .. } => RegisterAccess::SawOther(from),
            RegisterOp::Swap { from, to, .. } if from == to => RegisterAccess::Saw(from),
            RegisterOp::Swap { from, to, .. } => {
                RegisterAccess::Change { from: Some(from), to: Some(to) }
            }
        }
    }

    /// Returns true when the operation changes nothing, and `value` agrees with what it saw.
    fn changes_nothing_at(&self, value: Value) -> bool {
        match self {
            RegisterAccess::Change { .. } => false,
            RegisterAccess::Saw(seen) => value == Some(*seen),
            RegisterAccess::SawOther(other) => value != Some(*other),
        }
    }
}

/// A change that one or more unknown operations may make. `from` is the old value that a swap
/// requires.
struct Effect {
    from: Option<i64>,
    to: Value,
    /// Last time at which an operation may need the value `to`.
    useful_until: u64,
    /// Number of unknown operations with this effect that have been called so far.
    called: u32,
}

/// Pairs of an index in `Register::effects` and the number of used unknown operations with that
/// effect. Sorted by index. Effects that were not used are left out.
type UsedEffects = Vec<(usize, u32)>;

#[derive(Clone, Debug)]
struct State {
    value: Value,
    /// Bit set of the pending operations that have taken effect. Bit `i` stands for the operation
    /// in `Register::slots[i]`.
    done: u128,
    used: UsedEffects,
}

/// A set of states in which no state covers another (see the module's comment).
#[derive(Default)]
struct States(BTreeMap<(Value, u128), Vec<UsedEffects>>);

/// States that the search has yet to examine, grouped by their number of used unknown operations.
/// `pop` returns a state with the lowest number.
#[derive(Default)]
struct StateQueue(BTreeMap<u32, Vec<State>>);

impl StateQueue {
    fn push(&mut self, state: State) {
        let used = state.used.iter().map(|(_, count)| *count).sum();
        self.0.entry(used).or_default().push(state);
    }

    fn pop(&mut self) -> Option<State> {
        let mut fewest = self.0.first_entry()?;
        let state = fewest.get_mut().pop();
        if fewest.get().is_empty() {
            fewest.remove();
        }
        state
    }
}

impl States {
    /// Adds `state`, and drops the states that it covers. Returns false and changes nothing if the
    /// set already has `state`, or a state that covers it.
    fn insert(&mut self, state: State) -> bool {
        let known = self.0.entry((state.value, state.done)).or_default();
        if known.iter().any(|other| uses_no_more(other, &state.used)) {
            return false;
        }
        known.retain(|other| !uses_no_more(&state.used, other));
        known.push(state.used);
        true
    }

    fn drain(&mut self) -> impl Iterator<Item = State> + use<> {
        let all = std::mem::take(&mut self.0).into_iter();
        all.flat_map(|((value, done), many)| {
            many.into_iter().map(move |used| State { value, done, used })
        })
    }
}

fn uses_no_more(some: &UsedEffects, others: &UsedEffects) -> bool {
    let of = |effect| others.binary_search_by_key(&effect, |(effect, _)| *effect);
    some.iter().all(|(effect, count)| of(*effect).is_ok_and(|at| others[at].1 >= *count))
}

/// A call or a return. `Call` and `Return` hold an index in `Register::events`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// An unknown operation is called. Holds the index of its effect in `Register::effects`.
    Possible(usize),
    Call(usize),
    Return(usize),
}

struct Register<'a> {
    key: u32,
    /// Operations that may have happened, in the order of their calls.
    events: Vec<&'a Event<RegisterOp>>,
    acts: Vec<RegisterAccess>,
    steps: Vec<(u64, Step)>,
    effects: Vec<Effect>,
    /// For each value, the indexes of the effects that write it.
    leading_to: BTreeMap<Value, Vec<usize>>,
    /// Pending operations, as indexes into `events`. `None` is a free slot.
    slots: Vec<Option<usize>>,
    states: States,
    looked_at: usize,
    /// Limit of states to keep at a time. `dropped` is true when this limit cut the search short.
    width: usize,
    dropped: bool,
}

/// Values that operations read or compare. Only for these values does it matter which operation
/// wrote them.
#[derive(Default)]
struct Needs {
    /// For each value, the last time at which an operation needs the register to hold it.
    until: BTreeMap<i64, u64>,
    /// All values that an operation reads or compares.
    distinct: BTreeSet<i64>,
    /// Last time at which an operation needs the register to differ from some value.
    other_until: Option<u64>,
}

impl Needs {
    fn new(events: &[&Event<RegisterOp>]) -> Needs {
        let mut needs = Needs::default();
        for event in events.iter().filter(|event| event.outcome == Outcome::Done) {
            let until = Some(event.returned);
            match RegisterAccess::of(&event.op) {
                RegisterAccess::Saw(value) | RegisterAccess::Change { from: Some(value), .. } => {
                    needs.add(value, until);
                }
                RegisterAccess::SawOther(value) => {
                    needs.distinct.insert(value);
                    needs.other_until = needs.other_until.max(until);
                }
                RegisterAccess::Change { from: None, .. } => {}
            }
        }
        // If the new value of an unknown swap is needed, its old value is needed too.
        while events.iter().filter_map(|event| swap_unknown(event)).any(|(from, to)| {
            let until = needs.until(to);
            needs.add(from, until)
        }) {}
        needs
    }

    /// Notes that `value` is needed up to the time `until`. Returns true if the value was not
    /// needed before, or only up to an earlier time.
    fn add(&mut self, value: i64, until: Option<u64>) -> bool {
        let Some(until) = until else { return false };
        self.distinct.insert(value);
        let known = self.until.insert(value, until);
        let later = known.max(Some(until));
        self.until.extend(later.map(|later| (value, later)));
        known < later
    }

    fn until(&self, value: i64) -> Option<u64> {
        self.until.get(&value).copied().max(self.other_until)
    }

    fn value(&self, value: i64) -> Value {
        Some(value).filter(|value| self.distinct.contains(value))
    }
}

fn swap_unknown(event: &Event<RegisterOp>) -> Option<(i64, i64)> {
    match event.op {
        RegisterOp::Swap { from, to, .. } if event.outcome == Outcome::Unknown => Some((from, to)),
        _ => None,
    }
}

impl<'a> Register<'a> {
    fn new(key: u32, mut events: Vec<&'a Event<RegisterOp>>, width: usize) -> Register<'a> {
        events.retain(|event| match event.outcome {
            Outcome::Done => true,
            Outcome::Refused => false,
            Outcome::Unknown => !matches!(event.op, RegisterOp::Read { .. }),
        });
        events.sort_by_key(|event| event.called);
        let mut register = Register {
            key,
            events,
            acts: Vec::new(),
            steps: Vec::new(),
            effects: Vec::new(),
            leading_to: BTreeMap::new(),
            slots: Vec::new(),
            states: States::default(),
            looked_at: 0,
            width,
            dropped: false,
        };
        register.plan();
        register
    }

    /// Prepares the steps of the check.
    fn plan(&mut self) {
        let needs = Needs::new(&self.events);
        self.states.insert(State { value: needs.value(0), done: 0, used: UsedEffects::new() });
        let mut numbers = BTreeMap::new();
        for (at, event) in self.events.iter().enumerate() {
            let mut act = RegisterAccess::of(&event.op);
            if let RegisterAccess::Change { to, .. } = &mut act {
                *to = to.and_then(|to| needs.value(to));
            }
            self.acts.push(act);
            if event.outcome == Outcome::Done {
                self.steps.push((event.called, Step::Call(at)));
                self.steps.push((event.called.max(event.returned), Step::Return(at)));
                continue;
            }
            let (from, to) = match event.op {
                RegisterOp::Write { value, .. } => (None, value),
                RegisterOp::Swap { from, to, .. } if from != to => (Some(from), to),
                _ => continue,
            };
            let Some(useful_until) = needs.until(to) else { continue };
            let change = (from, needs.value(to));
            let number = *numbers.entry(change).or_insert(self.effects.len());
            if number == self.effects.len() {
                self.leading_to.entry(change.1).or_default().push(number);
                self.effects.push(Effect { from, to: change.1, useful_until, called: 0 });
            }
            self.steps.push((event.called, Step::Possible(number)));
        }
        self.steps.sort_unstable();
    }

    fn check(&mut self) -> Result<(), Violation> {
        for (time, step) in std::mem::take(&mut self.steps) {
            match step {
                Step::Possible(effect) => self.effects[effect].called += 1,
                Step::Call(at) => self.call(at)?,
                Step::Return(at) => self.give_back(at, time)?,
            }
        }
        Ok(())
    }

    fn call(&mut self, at: usize) -> Result<(), Violation> {
        let free = self.slots.iter().position(Option::is_none);
        let slot = free.unwrap_or(self.slots.len());
        if slot == UNDER_WAY_MAX {
            return Err(self.undecided("too many operations are under way at a time"));
        }
        self.slots.resize(self.slots.len().max(slot + 1), None);
        self.slots[slot] = Some(at);
        for mut state in self.states.drain() {
            self.settle(&mut state);
            self.states.insert(state);
        }
        Ok(())
    }

    /// Marks as done each pending operation that changes nothing and agrees with `state.value`.
    fn settle(&self, state: &mut State) {
        for (slot, at) in self.under_way() {
            if self.acts[at].changes_nothing_at(state.value) {
                state.done |= 1 << slot;
            }
        }
    }

    fn under_way(&self) -> impl Iterator<Item = (usize, usize)> {
        self.slots.iter().enumerate().filter_map(|(slot, at)| Some((slot, (*at)?)))
    }

    /// Handles the return of an operation, which must have taken effect by now.
    fn give_back(&mut self, at: usize, time: u64) -> Result<(), Violation> {
        let slot = self.under_way().find(|(_, other)| *other == at).map(|(slot, _)| slot);
        let Some(slot) = slot else { return Ok(()) };
        let before: Vec<State> = self.states.drain().collect();
        let mut after = States::default();
        let mut seen = States::default();
        let (mut open, mut kept) = (StateQueue::default(), 0);
        before.iter().for_each(|state| open.push(state.clone()));
        while let Some(mut state) = open.pop() {
            if state.done & 1 << slot != 0 {
                state.done &= !(1 << slot);
                state.used.retain(|(effect, _)| self.effects[*effect].useful_until >= time);
                kept += usize::from(after.insert(state));
                if kept == self.width {
                    self.dropped |= !open.0.is_empty();
                    break;
                }
                continue;
            }
            self.looked_at += 1;
            let successors = self.successors(&state);
            if self.looked_at > STATES_MAX {
                return Err(self.undecided("there are too many ways in which it may have happened"));
            }
            for mut next in successors {
                self.settle(&mut next);
                if seen.insert(next.clone()) {
                    open.push(next);
                }
            }
        }
        if after.0.is_empty() {
            return Err(self.unexplained(at, &before));
        }
        self.states = after;
        self.slots[slot] = None;
        Ok(())
    }

    /// Returns the states after any one of the pending operations takes effect.
    fn successors(&mut self, state: &State) -> Vec<State> {
        let mut found = Vec::new();
        let under_way: Vec<(usize, usize)> = self.under_way().collect();
        for (slot, at) in under_way {
            if state.done & 1 << slot != 0 {
                continue;
            }
            let done = state.done | 1 << slot;
            let with = |value, used| State { value, done, used };
            match self.acts[at] {
                RegisterAccess::Change { from: None, to } => {
                    found.push(with(to, state.used.clone()))
                }
                RegisterAccess::Change { from: Some(from), to } if state.value == Some(from) => {
                    found.push(with(to, state.used.clone()));
                }
                RegisterAccess::Change { from: Some(from), to } => {
                    let ways = self.ways(state, from);
                    found.extend(ways.into_iter().map(|used| with(to, used)));
                }
                RegisterAccess::Saw(value) => {
                    let ways = self.ways(state, value);
                    found.extend(ways.into_iter().map(|used| with(Some(value), used)));
                }
                RegisterAccess::SawOther(value) => {
                    let others = (0..self.effects.len()).filter(|number| {
                        let effect = &self.effects[*number];
                        let applies = effect.from.is_none() || effect.from == state.value;
                        applies && effect.to != Some(value)
                    });
                    found.extend(others.filter_map(|number| {
                        Some(with(self.effects[number].to, self.use_one(&state.used, number)?))
                    }));
                }
            }
        }
        found
    }

    /// Finds the chains of unknown operations that change the value of `state` to `wanted`. For
    /// each chain, returns `state.used` plus the operations of the chain.
    fn ways(&mut self, state: &State, wanted: i64) -> Vec<UsedEffects> {
        let mut found = Vec::new();
        // The search goes backwards from `wanted`. Each entry has the values of its chain so far,
        // and the unknown operations used.
        let mut open = VecDeque::from([(vec![wanted], state.used.clone())]);
        for step in 0.. {
            let Some((passed, used)) = open.pop_front() else { break };
            if step == self.width || found.len() >= self.width / 8 {
                self.dropped = true;
                break;
            }
            self.looked_at += 1;
            if self.looked_at > STATES_MAX {
                break;
            }
            let leading = self.leading_to.get(&passed.last().copied());
            for number in leading.into_iter().flatten().copied() {
                let Some(used) = self.use_one(&used, number) else { continue };
                match self.effects[number].from {
                    None => found.push(used),
                    from if from == state.value => found.push(used),
                    Some(from) if passed.contains(&from) => {}
                    Some(from) => {
                        let passed = passed.iter().copied().chain([from]).collect();
                        open.push_back((passed, used));
                    }
                }
            }
        }
        found
    }

    /// Returns `used` plus one more unknown operation with the effect `number`. Returns `None` if
    /// all such operations that were called so far are used.
    fn use_one(&self, used: &UsedEffects, number: usize) -> Option<UsedEffects> {
        let slot = used.binary_search_by_key(&number, |(effect, _)| *effect);
        let count = slot.map_or(0, |slot| used[slot].1);
        if count == self.effects[number].called {
            return None;
        }
        let mut used = used.clone();
        match slot {
            Ok(slot) => used[slot].1 += 1,
            Err(slot) => used.insert(slot, (number, 1)),
        }
        Some(used)
    }

    fn undecided(&self, why: &str) -> Violation {
        let (key, count) = (self.key, self.events.len());
        Violation(format!("register {key}: undecided: {why}, of {count} operations in all"))
    }

    fn unexplained(&self, at: usize, before: &[State]) -> Violation {
        const SHOWN_MAX: usize = 12;
        let event = self.events[at];
        let value = |value: &Value| match value {
            Some(value) => value.to_string(),
            None => "a value that no operation read".to_owned(),
        };
        let values: BTreeSet<String> = before.iter().map(|state| value(&state.value)).collect();
        let values: Vec<String> = values.into_iter().collect();
        let earlier = self.events.iter().filter(|other| other.called <= event.returned);
        let shown: Vec<String> =
            earlier.rev().take(SHOWN_MAX).map(|event| format!("\n  {event}")).collect();
        Violation(format!(
            "register {}: not linearizable: no order explains, with all that returned before it,\n  \
             {event}\nThe register could hold {} until then. The last operations that had been \
             called are:{}",
            self.key,
            values.join(" or "),
            shown.concat(),
        ))
    }
}
