//! The functions that Django's SQL calls, other than those for dates: texts, hashes, random values
//! and aggregates. A NULL argument gives NULL, and an aggregate skips it.

use md5::Digest as _;
use rusqlite::functions::{Aggregate, Context, FunctionFlags, WindowAggregate};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Result};

use super::scalar::{FLAGS, Scalar, fail, real, register_all, text};
use crate::sqlite::inputs::random_bytes;
use crate::sqlite::vfs::unix_millis;

/// Size limit of a text that these functions build. SQLite's allocator does not see it grow.
const TEXT_BYTES_MAX: usize = 16 << 20;

const FUNCTIONS: &[Scalar] = &[
    ("bitxor", 2, |it| Ok(integer(it, 0).zip(integer(it, 1)).map(|(x, y)| (x ^ y).into()))),
    ("cot", 1, |it| Ok(real(it, 0).map(|x| (1.0 / x.tan()).into()))),
    ("lpad", 3, |it| pad(it, true)),
    ("rpad", 3, |it| pad(it, false)),
    ("repeat", 2, repeat),
    ("reverse", 1, |it| Ok(string(it, 0).map(|it| it.chars().rev().collect::<String>().into()))),
    ("md5", 1, |it| hash(it, |bytes| hex::encode(md5::Md5::digest(bytes)))),
    ("sha1", 1, |it| hash(it, |bytes| by_ring(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, bytes))),
    ("sha224", 1, |it| hash(it, |bytes| hex::encode(sha2::Sha224::digest(bytes)))),
    ("sha256", 1, |it| hash(it, |bytes| by_ring(&ring::digest::SHA256, bytes))),
    ("sha384", 1, |it| hash(it, |bytes| by_ring(&ring::digest::SHA384, bytes))),
    ("sha512", 1, |it| hash(it, |bytes| by_ring(&ring::digest::SHA512, bytes))),
];

pub(super) fn register(connection: &Connection) -> Result<()> {
    register_all(connection, FUNCTIONS)?;
    let random = FLAGS.difference(FunctionFlags::SQLITE_DETERMINISTIC);
    connection.create_scalar_function("rand", 0, random, |_| {
        Ok((u64::from_le_bytes(random_bytes()) >> 11) as f64 / (1_u64 << 53) as f64)
    })?;
    connection.create_scalar_function("uuidv4", 0, random, |_| Ok(uuid(4, random_bytes())))?;
    connection.create_scalar_function("uuidv7", 0, random, |_| {
        let mut bytes: [u8; 16] = random_bytes();
        bytes[..6].copy_from_slice(&unix_millis().to_be_bytes()[2..]);
        Ok(uuid(7, bytes))
    })?;
    for (name, is_sample, is_root) in [
        ("var_pop", false, false),
        ("var_samp", true, false),
        ("stddev_pop", false, true),
        ("stddev_samp", true, true),
    ] {
        connection.create_window_function(name, 1, FLAGS, Variance { is_sample, is_root })?;
    }
    for (name, reduction) in [
        ("any_value", Reduction(None)),
        ("bit_and", Reduction(Some(|x, y| x & y))),
        ("bit_or", Reduction(Some(|x, y| x | y))),
        ("bit_xor", Reduction(Some(|x, y| x ^ y))),
    ] {
        connection.create_aggregate_function(name, 1, FLAGS, reduction)?;
    }
    Ok(())
}

fn integer(context: &Context<'_>, at: usize) -> Option<i64> {
    context.get_raw(at).as_i64().ok().or_else(|| real(context, at).map(|real| real as i64))
}

/// Reads a length. A negative one is 0.
fn count(context: &Context<'_>, at: usize) -> Option<usize> {
    integer(context, at).map(|count| count.try_into().unwrap_or(0))
}

fn string(context: &Context<'_>, at: usize) -> Option<String> {
    text(context.get_raw(at)).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

fn check_size(bytes: usize) -> Result<()> {
    if bytes > TEXT_BYTES_MAX { fail("the text would have more than 16 MiB") } else { Ok(()) }
}

fn repeat(context: &Context<'_>) -> Result<Option<Value>> {
    let Some((text, times)) = string(context, 0).zip(count(context, 1)) else { return Ok(None) };
    check_size(text.len().saturating_mul(times))?;
    Ok(Some(text.repeat(times).into()))
}

/// Fills or cuts a text to a number of characters.
fn pad(context: &Context<'_>, is_left: bool) -> Result<Option<Value>> {
    let all = string(context, 0).zip(count(context, 1)).zip(string(context, 2));
    let Some(((text, length), fill)) = all else { return Ok(None) };
    let missing = length.saturating_sub(text.chars().count());
    check_size(missing.div_ceil(fill.chars().count().max(1)).saturating_mul(fill.len()))?;
    let (kept, fill) = (text.chars().take(length), fill.chars().cycle().take(missing));
    let padded: String =
        if is_left { fill.chain(kept).collect() } else { kept.chain(fill).collect() };
    Ok(Some(padded.into()))
}

fn by_ring(algorithm: &'static ring::digest::Algorithm, bytes: &[u8]) -> String {
    hex::encode(ring::digest::digest(algorithm, bytes))
}

fn hash(context: &Context<'_>, digest: fn(&[u8]) -> String) -> Result<Option<Value>> {
    Ok(text(context.get_raw(0)).map(|bytes| digest(&bytes).into()))
}

/// Sets the version and the variant of RFC 9562. Django stores a UUID without dashes.
fn uuid(version: u8, mut bytes: [u8; 16]) -> String {
    (bytes[6], bytes[8]) = (bytes[6] & 0x0F | version << 4, bytes[8] & 0x3F | 0x80);
    hex::encode(bytes)
}

struct Variance {
    is_sample: bool,
    is_root: bool,
}

/// State of Welford's method.
#[derive(Default)]
struct Spread {
    count: f64,
    mean: f64,
    squares: f64,
}

impl Spread {
    /// Adds the first argument with the `weight` 1, or removes it with -1.
    fn change(&mut self, context: &Context<'_>, weight: f64) {
        let Some(value) = real(context, 0) else { return };
        self.count += weight;
        if self.count == 0.0 {
            return *self = Spread::default();
        }
        let distance = value - self.mean;
        self.mean += weight * distance / self.count;
        self.squares += weight * distance * (value - self.mean);
    }
}

impl Aggregate<Spread, Option<f64>> for Variance {
    fn init(&self, _: &mut Context<'_>) -> Result<Spread> {
        Ok(Spread::default())
    }

    fn step(&self, context: &mut Context<'_>, spread: &mut Spread) -> Result<()> {
        spread.change(context, 1.0);
        Ok(())
    }

    fn finalize(&self, _: &mut Context<'_>, mut spread: Option<Spread>) -> Result<Option<f64>> {
        self.value(spread.as_mut())
    }
}

impl WindowAggregate<Spread, Option<f64>> for Variance {
    fn value(&self, spread: Option<&mut Spread>) -> Result<Option<f64>> {
        Ok(spread.and_then(|spread| {
            let count = spread.count - f64::from(self.is_sample);
            let variance = (count > 0.0).then(|| spread.squares.max(0.0) / count)?;
            Some(if self.is_root { variance.sqrt() } else { variance })
        }))
    }

    fn inverse(&self, context: &mut Context<'_>, spread: &mut Spread) -> Result<()> {
        spread.change(context, -1.0);
        Ok(())
    }
}

/// An aggregate that folds integers with this function. With `None`, it keeps the first value.
struct Reduction(Option<fn(i64, i64) -> i64>);

impl Aggregate<Value, Option<Value>> for Reduction {
    fn init(&self, _: &mut Context<'_>) -> Result<Value> {
        Ok(Value::Null)
    }

    fn step(&self, context: &mut Context<'_>, kept: &mut Value) -> Result<()> {
        match (self.0, &*kept, integer(context, 0)) {
            (None, Value::Null, _) if context.get_raw(0) != ValueRef::Null => {
                *kept = context.get(0)?
            }
            (Some(combine), Value::Integer(all), Some(next)) => *kept = combine(*all, next).into(),
            (Some(_), _, Some(first)) => *kept = first.into(),
            _ => {}
        }
        Ok(())
    }

    fn finalize(&self, _: &mut Context<'_>, kept: Option<Value>) -> Result<Option<Value>> {
        Ok(kept)
    }
}

#[cfg(test)]
mod tests {
    use crate::sqlite::functions::tests::ask;

    #[test]
    fn the_functions_answer_as_djangos() {
        let of = "FROM generate_series(1, 7, 2))";
        for (values, answers) in [
            ("lpad('é', 4, 'ab'); rpad('abc', 2, 'x'); lpad('a', 3, '')", "'abaé' 'ab' 'a'"),
            (
                "reverse('aé'); repeat('ab', 2); repeat('a', -1); bitxor(6, NULL)",
                "'éa' 'abab' '' NULL",
            ),
            ("md5('a'); substr(sha224('a'), 1, 6)", "'0cc175b9c0f1b6a831c399e269772661' 'abd375'"),
            ("rand() BETWEEN 0 AND 1; substr(uuidv4(), 13, 1); length(uuidv7())", "1 '4' 32"),
            (&format!("(SELECT var_pop(value) {of}; (SELECT bit_or(value) {of}"), "5.0 7"),
            ("(SELECT stddev_samp(1)); (SELECT any_value('a'))", "NULL 'a'"),
        ] {
            assert_eq!(ask(values).unwrap(), answers, "{values}");
        }
        for large in ["repeat('ab', 1e9)", "lpad('a', 9223372036854775807, 'b')"] {
            assert!(ask(large).unwrap_err().to_string().contains("16 MiB"), "{large}");
        }
    }
}
