//! libSQL's vectors: `vector32` and its kin, `vector_extract`, and the two distances.
//!
//! A vector is a blob of little-endian numbers. An even length means [`VectorType::F32`]. Otherwise
//! the last byte is the kind. The bytes equal libSQL's, so its replicas read them too.
//!
//! *Invariant*: a distance is summed in `f64` and in order, so that all machines agree.

use std::borrow::Cow;

use half::{bf16, f16};
use rusqlite::Result;
use rusqlite::functions::Context;
use rusqlite::types::{Value, ValueRef};

use super::scalar::{Number, Scalar, fail, number};

const DIMENSIONS_MAX: usize = 65_536;

#[derive(Clone, Copy, PartialEq, Eq)]
enum VectorType {
    F32 = 1,
    F64 = 2,
    /// Layout: bits, the lowest first; padding to an odd length; the number of unused bits.
    Bits = 3,
    /// Layout: bytes, padded to four; their scale and minimum as `f32`; 0; the number of pad bytes.
    Bytes = 4,
    F16 = 5,
    Bf16 = 6,
}

pub(super) const FUNCTIONS: &[Scalar] = &[
    ("vector", 1, |context| convert(context, VectorType::F32)),
    ("vector32", 1, |context| convert(context, VectorType::F32)),
    ("vector64", 1, |context| convert(context, VectorType::F64)),
    ("vector1bit", 1, |context| convert(context, VectorType::Bits)),
    ("vector8", 1, |context| convert(context, VectorType::Bytes)),
    ("vector16", 1, |context| convert(context, VectorType::F16)),
    ("vectorb16", 1, |context| convert(context, VectorType::Bf16)),
    ("vector_extract", 1, extract),
    ("vector_distance_cos", 2, cosine),
    ("vector_distance_l2", 2, euclidean),
];

struct Vector {
    kind: VectorType,
    elements: Vec<f64>,
}

impl Vector {
    /// Reads a blob, or a text as a vector of `kind`.
    fn read(value: ValueRef<'_>, kind: VectorType) -> Result<Vector> {
        let vector = match value {
            ValueRef::Blob(blob) if blob.len() <= 8 * DIMENSIONS_MAX + 1 => decode(blob),
            ValueRef::Text(text) => parse(text, kind),
            ValueRef::Blob(_) => None,
            _ => return fail("vector: the value must be a text like '[1,2]', or a vector blob"),
        };
        match vector {
            Some(vector) if vector.elements.len() <= DIMENSIONS_MAX => Ok(vector),
            _ => fail(format!("vector: the value is no list of at most {DIMENSIONS_MAX} numbers")),
        }
    }

    /// Reads an argument. A statement reads a constant one only once.
    fn of_argument(context: &Context<'_>, at: usize) -> Result<std::sync::Arc<Vector>> {
        if let Some(known) = context.get_aux(at as i32)? {
            return Ok(known);
        }
        context.set_aux(at as i32, Vector::read(context.get_raw(at), VectorType::F32)?)
    }
}

fn parse(text: &[u8], kind: VectorType) -> Option<Vector> {
    let list = text.trim_ascii().strip_prefix(b"[")?.strip_suffix(b"]")?.trim_ascii();
    let items = list.split(|byte| *byte == b',').filter(|_| !list.is_empty());
    let narrow = |wide: f64| if kind == VectorType::F64 { wide } else { f64::from(wide as f32) };
    let read = |item| number(ValueRef::Text(item)).map(Number::as_real).map(narrow);
    Some(Vector {
        kind,
        elements: items.take(DIMENSIONS_MAX + 1).map(read).collect::<Option<_>>()?,
    })
}

fn decode(blob: &[u8]) -> Option<Vector> {
    fn each<const N: usize>(data: &[u8], read: impl Fn([u8; N]) -> f64) -> Option<Vec<f64>> {
        let (elements, []) = data.as_chunks::<N>() else { return None };
        Some(elements.iter().copied().map(read).collect())
    }
    let (kind, data) = if blob.len().is_multiple_of(2) { (&1, blob) } else { blob.split_last()? };
    let (kind, elements) = match kind {
        1 => (VectorType::F32, each(data, |it| f32::from_le_bytes(it).into())?),
        2 => (VectorType::F64, each(data, f64::from_le_bytes)?),
        3 => {
            let count = (data.len() * 8).checked_sub((*data.last()?).into())?;
            let bit = |at: usize| if data[at / 8] >> (at % 8) & 1 == 1 { 1.0 } else { -1.0 };
            (VectorType::Bits, (0..count.min(DIMENSIONS_MAX + 1)).map(bit).collect())
        }
        4 => {
            let (bytes, &[a, b, c, d, e, f, g, h, _, pad]) = data.split_last_chunk()?;
            let [scale, min] = [[a, b, c, d], [e, f, g, h]].map(f32::from_le_bytes);
            let bytes = &bytes[..bytes.len().checked_sub(pad.into())?];
            (VectorType::Bytes, each(bytes, |[it]| (scale * f32::from(it) + min).into())?)
        }
        5 => (VectorType::F16, each(data, |it| f16::from_le_bytes(it).into())?),
        6 => (VectorType::Bf16, each(data, |it| bf16::from_le_bytes(it).into())?),
        _ => return None,
    };
    Some(Vector { kind, elements })
}

fn encode(elements: &[f64], kind: VectorType) -> Vec<u8> {
    let narrow = || elements.iter().map(|it| *it as f32);
    let mut blob: Vec<u8> = match kind {
        VectorType::F32 => return narrow().flat_map(f32::to_le_bytes).collect(),
        VectorType::F64 => elements.iter().flat_map(|it| it.to_le_bytes()).collect(),
        VectorType::F16 => narrow().flat_map(|it| f16::from_f32(it).to_le_bytes()).collect(),
        // libSQL cuts the lower bits off, and does not round.
        VectorType::Bf16 => {
            narrow().flat_map(|it| ((it.to_bits() >> 16) as u16).to_le_bytes()).collect()
        }
        VectorType::Bits => {
            let byte =
                |eight: &[f64]| eight.iter().rfold(0, |all, it| all << 1 | u8::from(*it > 0.0));
            let mut bits: Vec<u8> = elements.chunks(8).map(byte).collect();
            bits.resize(bits.len() | 1, 0);
            bits.push(((bits.len() + 1) * 8 - elements.len()) as u8);
            bits
        }
        VectorType::Bytes => {
            let [min, max] = [f32::min, f32::max].map(|pick| narrow().reduce(pick).unwrap_or(0.0));
            let scale = (max - min) / 255.0;
            let mut bytes: Vec<u8> = narrow().map(|it| ((it - min) / scale + 0.5) as u8).collect();
            bytes.resize(elements.len().next_multiple_of(4), 0);
            let pad = (bytes.len() - elements.len()) as u8;
            [&bytes[..], &scale.to_le_bytes(), &min.to_le_bytes(), &[0, pad]].concat()
        }
    };
    blob.push(kind as u8);
    blob
}

fn convert(context: &Context<'_>, kind: VectorType) -> Result<Option<Value>> {
    let text_kind = if kind == VectorType::F64 { kind } else { VectorType::F32 };
    let vector = Vector::read(context.get_raw(0), text_kind)?;
    Ok(Some(Value::Blob(match context.get_raw(0) {
        ValueRef::Blob(blob) if vector.kind == kind && kind != VectorType::F32 => blob.to_vec(),
        _ => encode(&vector.elements, kind),
    })))
}

fn extract(context: &Context<'_>) -> Result<Option<Value>> {
    let vector = Vector::read(context.get_raw(0), VectorType::F32)?;
    let elements: Vec<_> = vector.elements.into_iter().map(six_digits).collect();
    Ok(Some(format!("[{}]", elements.join(",")).into()))
}

/// Writes a number as C's `%g` does. A whole number keeps all its digits.
fn six_digits(number: f64) -> Cow<'static, str> {
    if !number.is_finite() {
        return if number.is_nan() {
            "NaN"
        } else if number > 0.0 {
            "Inf"
        } else {
            "-Inf"
        }
        .into();
    }
    if number.fract() == 0.0 && number.abs() < i64::MAX as f64 {
        return (number as i64).to_string().into();
    }
    let scientific = format!("{number:.5e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    match exponent.parse::<i32>().unwrap_or(0) {
        -4..=5 => scientific.parse::<f64>().unwrap_or(number).to_string().into(),
        power => {
            format!("{}e{power:+03}", digits.trim_end_matches('0').trim_end_matches('.')).into()
        }
    }
}

/// Gives `distance` the kind of the two arguments, and the pairs of their elements.
fn measure(
    context: &Context<'_>,
    distance: impl FnOnce(VectorType, &[f64], &[f64]) -> Result<f64>,
) -> Result<Option<Value>> {
    let (left, right) = (Vector::of_argument(context, 0)?, Vector::of_argument(context, 1)?);
    let lengths = (left.elements.len(), right.elements.len());
    if left.kind != right.kind {
        return fail("vector_distance: the vectors must have the same type");
    }
    if lengths.0 != lengths.1 {
        let (left, right) = lengths;
        return fail(format!("vector_distance: the vectors differ in length: {left} and {right}"));
    }
    let distance = distance(left.kind, &left.elements, &right.elements)?;
    // As in libSQL, the result has the precision of `f32`. So a vector's distance to itself is 0.
    Ok(Some(Value::Real((distance as f32).into())))
}

fn cosine(context: &Context<'_>) -> Result<Option<Value>> {
    measure(context, |kind, left, right| {
        let pairs = left.iter().zip(right);
        if kind == VectorType::Bits {
            return Ok(pairs.filter(|(left, right)| left != right).count() as f64);
        }
        let add = |[dot, lefts, rights]: [f64; 3], (left, right): (&f64, &f64)| {
            [dot + left * right, lefts + left * left, rights + right * right]
        };
        let [dot, lefts, rights] = pairs.fold([0.0; 3], add);
        Ok(1.0 - dot / (lefts * rights).sqrt())
    })
}

fn euclidean(context: &Context<'_>) -> Result<Option<Value>> {
    measure(context, |kind, left, right| match kind {
        VectorType::Bits => fail("vector_distance: vectors of bits have no l2 distance"),
        _ => Ok(left
            .iter()
            .zip(right)
            .map(|(left, right)| (left - right).powi(2))
            .sum::<f64>()
            .sqrt()),
    })
}

#[cfg(test)]
mod tests {
    use crate::sqlite::functions::tests::ask;

    /// The expected values are libSQL's.
    #[test]
    fn the_bytes_and_distances_are_libsqls() {
        for (values, answers) in [
            ("vector16('[1]'); vector1bit('[1,-1,1]')", "X'003C05' X'050D03'"),
            ("vector8('[1,2,3]')", "X'007FFF008180003C0000803F000104'"),
            (
                "vector_extract(vector64(' [ 0.1, -2, 1e-7 ] ')); vector('[]')",
                "'[0.1,-2,1e-07]' X''",
            ),
            (
                "vector_distance_cos('[1,0]', '[0,2]'); vector_distance_l2('[1,1]', '[4,5]')",
                "1.0 5.0",
            ),
            ("vector_distance_cos('[0]', '[1]')", "NULL"),
        ] {
            assert_eq!(ask(values).unwrap(), answers, "{values}");
        }
    }

    #[test]
    fn a_wrong_vector_is_an_error() {
        for value in
            ["NULL", "1", "'[1,]'", "'1'", "'[a]'", "x'0102'", "x'03'", "x'00ff03'", "x'04'"]
        {
            let error = ask(&format!("vector({value})")).unwrap_err().to_string();
            assert!(error.starts_with("vector: "), "{value}: {error}");
        }
        assert!(ask("vector(zeroblob(4 * 65537))").is_err());
        assert!(ask("vector_distance_l2('[1]', '[1,2]')").is_err());
        assert!(ask("vector_distance_l2('[1]', vector64('[1]'))").is_err());
    }
}
