//! `median(Y)`, `percentile(Y, P)`, `percentile_cont(Y, P)` and `percentile_disc(Y, P)`, as
//! aggregates and as window functions.
//!
//! The Y values of each group of rows are allocated with SQLite's allocator, so they count against
//! the client's memory limit.
#![allow(unsafe_code)]

use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;

use rusqlite::functions::{Aggregate, Context, WindowAggregate};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Error, Result, ffi};

use super::scalar::{FLAGS, number};

/// P must be the same in all rows of a group. This is the tolerance, with P scaled to 0..=1.
const SAME: f64 = 0.001;

pub(super) fn register(connection: &Connection) -> Result<()> {
    for function in [
        Percentile { name: "median", whole: None, discrete: false },
        Percentile { name: "percentile", whole: Some(100.0), discrete: false },
        Percentile { name: "percentile_cont", whole: Some(1.0), discrete: false },
        Percentile { name: "percentile_disc", whole: Some(1.0), discrete: true },
    ] {
        let arguments = if function.whole.is_some() { 2 } else { 1 };
        connection.create_window_function(function.name, arguments, FLAGS, function)?;
    }
    Ok(())
}

struct Percentile {
    name: &'static str,
    /// Value of P that means 100 percent. `None`: the function has no P and returns the median.
    whole: Option<f64>,
    /// True when the result is always one of the Y values, never interpolated between two.
    discrete: bool,
}

struct Group {
    /// P, scaled to the range from 0 to 1.
    fraction: f64,
    numbers: Numbers,
}

impl Percentile {
    fn fail<T>(&self, what: &str) -> Result<T> {
        Err(Error::UserFunctionError(what.replace("{}", self.name).into()))
    }

    fn fraction(&self, context: &Context<'_>) -> Result<f64> {
        let Some(whole) = self.whole else { return Ok(0.5) };
        let fraction = number(context.get_raw(1)).map(|number| number.as_real() / whole);
        match fraction {
            Some(fraction) if (0.0..=1.0).contains(&fraction) => Ok(fraction),
            _ => self.fail(&format!(
                "the fraction argument to {{}}() is not between 0.0 and {whole:.1}"
            )),
        }
    }

    /// Reads the first argument. `None` for NULL.
    fn input(&self, context: &Context<'_>) -> Result<Option<f64>> {
        match (context.get_raw(0), number(context.get_raw(0))) {
            (ValueRef::Null, _) => Ok(None),
            (ValueRef::Integer(_) | ValueRef::Real(_), Some(number)) => {
                let real = number.as_real();
                if real.is_finite() { Ok(Some(real)) } else { self.fail("Inf input to {}()") }
            }
            _ => self.fail("input to {}() is not numeric"),
        }
    }

    fn result(&self, group: Option<&mut Group>) -> Option<f64> {
        let group = group?;
        group.numbers.sort();
        let at = group.fraction * group.numbers.len().checked_sub(1)? as f64;
        let low = *group.numbers.get(at as usize)?;
        if self.discrete || at.fract() == 0.0 {
            return Some(low);
        }
        let high = *group.numbers.get(at as usize + 1)?;
        Some(low + (high - low) * at.fract())
    }
}

impl Aggregate<Group, Option<f64>> for Percentile {
    fn init(&self, context: &mut Context<'_>) -> Result<Group> {
        Ok(Group { fraction: self.fraction(context)?, numbers: Numbers::default() })
    }

    fn step(&self, context: &mut Context<'_>, group: &mut Group) -> Result<()> {
        if (self.fraction(context)? - group.fraction).abs() > SAME {
            return self.fail("the fraction argument to {}() is not the same for all input rows");
        }
        match self.input(context)? {
            Some(value) => group.numbers.push(value),
            None => Ok(()),
        }
    }

    fn finalize(&self, _: &mut Context<'_>, mut group: Option<Group>) -> Result<Option<f64>> {
        Ok(self.result(group.as_mut()))
    }
}

impl WindowAggregate<Group, Option<f64>> for Percentile {
    fn value(&self, group: Option<&mut Group>) -> Result<Option<f64>> {
        Ok(self.result(group))
    }

    fn inverse(&self, context: &mut Context<'_>, group: &mut Group) -> Result<()> {
        if let Some(value) = self.input(context)? {
            group.numbers.sort();
            if let Ok(at) = group.numbers.binary_search_by(|number| number.total_cmp(&value)) {
                group.numbers.remove(at);
            }
        }
        Ok(())
    }
}

/// A growing list in SQLite's memory.
#[derive(Default)]
struct Numbers {
    start: Option<NonNull<f64>>,
    len: usize,
    room: usize,
    /// Length of the sorted part at the start of the list.
    sorted: usize,
}

// SAFETY: the memory belongs to this list alone, and SQLite's allocator works on any thread.
unsafe impl Send for Numbers {}

impl Numbers {
    fn push(&mut self, number: f64) -> Result<()> {
        if self.len == self.room {
            self.grow()?;
        }
        let Some(start) = self.start else { return Err(out_of_memory()) };
        // SAFETY: there is room for one more number after the first `len`.
        unsafe { start.add(self.len).write(number) };
        self.len += 1;
        Ok(())
    }

    fn grow(&mut self) -> Result<()> {
        let room = self.room * 2 + 256;
        let start = self.start.map_or(std::ptr::null_mut(), NonNull::as_ptr);
        let bytes = (room * size_of::<f64>()) as u64;
        // SAFETY: `start` is null or came from an earlier `sqlite3_realloc64`. If the call fails,
        // `start` stays valid.
        let grown = unsafe { ffi::sqlite3_realloc64(start.cast(), bytes) };
        self.start = Some(NonNull::new(grown.cast()).ok_or_else(out_of_memory)?);
        self.room = room;
        Ok(())
    }

    fn sort(&mut self) {
        // A window function sorts again after every one or two new rows. Inserting so few numbers
        // into the sorted part is faster than a full sort.
        if self.len - self.sorted <= 2 {
            for last in self.sorted..self.len {
                let number = self[last];
                let at = self[..last].partition_point(|other| other.total_cmp(&number).is_le());
                self[at..=last].rotate_right(1);
            }
        } else {
            self.sort_unstable_by(f64::total_cmp);
        }
        self.sorted = self.len;
    }

    /// Removes one of the sorted numbers.
    fn remove(&mut self, at: usize) {
        self[at..].rotate_left(1);
        self.len -= 1;
        self.sorted -= 1;
    }
}

fn out_of_memory() -> Error {
    Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_NOMEM), None)
}

impl Deref for Numbers {
    type Target = [f64];

    fn deref(&self) -> &[f64] {
        let Some(start) = self.start else { return &[] };
        // SAFETY: `len` numbers were written at `start`.
        unsafe { std::slice::from_raw_parts(start.as_ptr(), self.len) }
    }
}

impl DerefMut for Numbers {
    fn deref_mut(&mut self) -> &mut [f64] {
        let Some(start) = self.start else { return &mut [] };
        // SAFETY: `len` numbers were written at `start`, and the list is borrowed mutably.
        unsafe { std::slice::from_raw_parts_mut(start.as_ptr(), self.len) }
    }
}

impl Drop for Numbers {
    fn drop(&mut self) {
        let start = self.start.map_or(std::ptr::null_mut(), NonNull::as_ptr);
        // SAFETY: the pointer is null or SQLite allocated it. It is not used afterwards.
        unsafe { ffi::sqlite3_free(start.cast()) };
    }
}
