//! `generate_series(START, STOP, STEP)`: a table of the integers from START to STOP. The default of
//! STOP is 4294967295, and of STEP 1. A negative STEP counts down.
//!
//! SQLite calls this code from C, so a panic would abort the process. The arithmetic therefore uses
//! 128 bits and cannot overflow.
#![allow(unsafe_code)]

use std::borrow::Cow;
use std::ffi::{CStr, c_int};
use std::marker::PhantomData;

use rusqlite::types::ValueRef;
use rusqlite::vtab::{
    Context, Filters, IndexConstraintOp, IndexInfo, Module, VTab, VTabConfig, VTabConnection,
    VTabCursor, sqlite3_vtab, sqlite3_vtab_cursor,
};
use rusqlite::{Connection, Error, Result};

use super::{Number, number};

const DECLARATION: &CStr = c"CREATE TABLE x(value, start HIDDEN, stop HIDDEN, step HIDDEN)";

/// Indexes of the hidden columns `start`, `stop` and `step`. SQLite passes the function's arguments
/// as constraints on these columns.
const ARGUMENTS: [c_int; 3] = [1, 2, 3];

const STOP: i64 = 0xffff_ffff;

pub(super) fn register(connection: &Connection) -> Result<()> {
    const MODULE: Module<'_, Series> = Module::eponymous_only_module();
    connection.create_module(c"generate_series", &MODULE, None::<()>)
}

#[repr(C)]
struct Series {
    base: sqlite3_vtab,
}

// SAFETY: `base` is the first field, and the layout is C's.
unsafe impl<'vtab> VTab<'vtab> for Series {
    type Aux = ();
    type Cursor = Cursor<'vtab>;

    fn connect(
        connection: &mut VTabConnection,
        _: Option<&()>,
        _: &[u8],
        _: &[u8],
        _: &[u8],
        _: &[&[u8]],
    ) -> Result<(Cow<'static, CStr>, Series)> {
        connection.config(VTabConfig::Innocuous)?;
        Ok((Cow::Borrowed(DECLARATION), Series { base: sqlite3_vtab::default() }))
    }

    /// Selects the arguments that this query plan can supply. `Cursor::filter` receives the
    /// selection as the bit mask `given`.
    fn best_index(&self, info: &mut IndexInfo) -> Result<bool> {
        let (mut given, mut count) = (0, 0);
        for (bit, column) in ARGUMENTS.into_iter().enumerate() {
            let mut wanted = false;
            for (constraint, mut usage) in info.constraints_and_usages() {
                let equals = constraint.operator() == IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_EQ;
                if constraint.column() != column || !equals {
                    continue;
                }
                wanted = true;
                if constraint.is_usable() && given & 1 << bit == 0 {
                    given |= 1 << bit;
                    count += 1;
                    usage.set_argv_index(count);
                    usage.set_omit(true);
                }
            }
            if column == ARGUMENTS[0] && !wanted {
                let missing = "first argument to \"generate_series()\" missing or unusable";
                return Err(Error::ModuleError(missing.to_owned()));
            }
            if wanted && given & 1 << bit == 0 {
                // The argument depends on a table that this plan reads later. Rejecting the plan
                // makes SQLite try another join order.
                return Ok(false);
            }
        }
        let bounded = given & 0b11 == 0b11;
        if bounded {
            info.set_estimated_cost(2.0);
        }
        info.set_estimated_rows(if bounded { 1000 } else { i64::from(i32::MAX) });
        info.set_idx_num(given);
        Ok(true)
    }

    fn open(&'vtab mut self) -> Result<Cursor<'vtab>> {
        Ok(Cursor::default())
    }
}

#[derive(Default)]
#[repr(C)]
struct Cursor<'vtab> {
    base: sqlite3_vtab_cursor,
    value: i128,
    /// Start, stop and step.
    arguments: [i64; 3],
    table: PhantomData<&'vtab Series>,
}

impl Cursor<'_> {
    fn step(&self) -> i128 {
        let [_, _, step] = self.arguments;
        i128::from(step)
    }
}

// SAFETY: `base` is the first field, and the layout is C's.
unsafe impl VTabCursor for Cursor<'_> {
    fn filter(&mut self, given: c_int, _: Option<&str>, values: &Filters<'_>) -> Result<()> {
        self.arguments = [0, STOP, 1];
        let mut next = 0;
        for (bit, argument) in self.arguments.iter_mut().enumerate() {
            if given & 1 << bit == 0 {
                continue;
            }
            // Reads the argument without the memory limit, because rusqlite panics if SQLite cannot
            // allocate a copy of a text.
            let value: rusqlite::types::Value =
                crate::sqlite::heap::unlimited(|| values.get(next))?;
            next += 1;
            if value == rusqlite::types::Value::Null {
                // A NULL argument gives no rows, so this sets the empty series from 1 to 0.
                (self.arguments, self.value) = ([1, 0, 1], 1);
                return Ok(());
            }
            *argument = integer(ValueRef::from(&value));
        }
        let [start, _, step] = &mut self.arguments;
        if *step == 0 {
            *step = 1;
        }
        self.value = i128::from(*start);
        Ok(())
    }

    fn next(&mut self) -> Result<()> {
        self.value += self.step();
        Ok(())
    }

    fn eof(&self) -> bool {
        let stop = i128::from(self.arguments[1]);
        if self.step() > 0 { self.value > stop } else { self.value < stop }
    }

    fn column(&self, context: &mut Context, column: c_int) -> Result<()> {
        let argument = ARGUMENTS.iter().position(|of| *of == column);
        match argument.and_then(|at| self.arguments.get(at)) {
            Some(argument) => context.set_result(*argument),
            None => context.set_result(self.rowid()?),
        }
    }

    fn rowid(&self) -> Result<i64> {
        Ok(i64::try_from(self.value).unwrap_or_default())
    }
}

/// Converts an argument to an integer. A value that is not a number becomes 0.
fn integer(value: ValueRef<'_>) -> i64 {
    match number(value) {
        Some(Number::Integer(integer)) => integer,
        Some(Number::Real(real)) => real as i64,
        None => 0,
    }
}
