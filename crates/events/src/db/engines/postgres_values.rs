//! [`Value`]s in PostgreSQL's columns.
//!
//! A type that has no variant of its own, such as `uuid` or `numeric`, is bound and read as its
//! text. The server parses a parameter, but sends rows only in its binary formats.

use std::fmt::Write as _;

use bytes::{Buf as _, BytesMut};
use chrono::{NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};
use tokio_postgres::types::{Format, FromSql, IsNull, Kind, ToSql, Type, to_sql_checked};

use crate::BoxError;
use crate::db::Value;

impl ToSql for Value {
    fn to_sql(&self, to: &Type, out: &mut BytesMut) -> Result<IsNull, BoxError> {
        let is_text = matches!(self.encode_format(to), Format::Text);
        match (self, to) {
            (Value::Null, _) => return Ok(IsNull::Yes),
            (Value::Integer(number), &Type::BOOL) => return (*number != 0).to_sql(to, out),
            (Value::Integer(number), _) => write!(out, "{number}")?,
            (Value::Real(number), &Type::FLOAT4) => return (*number as f32).to_sql(to, out),
            (Value::Real(number), &Type::FLOAT8) => return number.to_sql(to, out),
            (Value::Real(number), &Type::NUMERIC) => write!(out, "{number}")?,
            (Value::Real(number), _) => write!(out, "{number:e}")?,
            (Value::Text(text), _) => out.extend_from_slice(text.as_bytes()),
            (Value::Blob(blob), _) if is_text || *to == Type::UUID => out.extend_from_slice(blob),
            (Value::Blob(blob), _) => return (&blob[..]).to_sql_checked(to, out),
        }
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    /// Only the text format is the same for all types.
    fn encode_format(&self, to: &Type) -> Format {
        match (self, to) {
            (Value::Blob(_), &Type::JSON | &Type::JSONB) => Format::Text,
            // As text, a backslash would begin an escape in a `bytea`.
            (Value::Blob(_), _) | (Value::Text(_), &Type::BYTEA) => Format::Binary,
            (Value::Integer(_), &Type::BOOL) => Format::Binary,
            (Value::Real(_), &Type::FLOAT4 | &Type::FLOAT8) => Format::Binary,
            _ => Format::Text,
        }
    }

    to_sql_checked!();
}

impl FromSql<'_> for Value {
    fn from_sql(of: &Type, raw: &[u8]) -> Result<Value, BoxError> {
        Ok(match *of {
            Type::BOOL => i64::from(bool::from_sql(of, raw)?).into(),
            Type::INT2 => i64::from(i16::from_sql(of, raw)?).into(),
            Type::INT4 => i32::from_sql(of, raw)?.into(),
            Type::INT8 => i64::from_sql(of, raw)?.into(),
            Type::FLOAT4 => f64::from(f32::from_sql(of, raw)?).into(),
            Type::FLOAT8 => f64::from_sql(of, raw)?.into(),
            Type::BYTEA => raw.into(),
            Type::NUMERIC => numeric(raw)?,
            Type::UUID => uuid(raw.try_into()?).into(),
            Type::JSON => str::from_utf8(raw)?.into(),
            // The first byte is the version of the format.
            Type::JSONB => str::from_utf8(raw.strip_prefix(&[1]).ok_or("unknown jsonb")?)?.into(),
            Type::DATE => after_2000(TimeDelta::days(i32::from_sql(of, raw)?.into()))?
                .date()
                .to_string()
                .into(),
            Type::TIME => timestamp(raw)?.time().to_string().into(),
            Type::TIMESTAMP => timestamp(raw)?.to_string().into(),
            Type::TIMESTAMPTZ => format!("{}+00:00", timestamp(raw)?).into(),
            _ if <String as FromSql>::accepts(of) || matches!(of.kind(), Kind::Enum(_)) => {
                str::from_utf8(raw)?.into()
            }
            _ => return Err(format!("cast the type {of} to bigint, float8 or text").into()),
        })
    }

    fn from_sql_null(_: &Type) -> Result<Value, BoxError> {
        Ok(Value::Null)
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

fn uuid(bytes: [u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

fn timestamp(raw: &[u8]) -> Result<NaiveDateTime, BoxError> {
    after_2000(TimeDelta::microseconds(i64::from_be_bytes(raw.try_into()?)))
}

/// PostgreSQL counts from the year 2000.
fn after_2000(time: TimeDelta) -> Result<NaiveDateTime, BoxError> {
    let epoch = NaiveDate::from_ymd_opt(2000, 1, 1).map(|date| date.and_time(NaiveTime::MIN));
    let time = epoch.and_then(|epoch| epoch.checked_add_signed(time));
    time.ok_or_else(|| "cast an infinite time to text".into())
}

/// A number without decimals that fits is an integer, as the sum of `bigint`s is. Any other number
/// is its exact text.
fn numeric(mut raw: &[u8]) -> Result<Value, BoxError> {
    // Each group has four decimal digits. The first one counts 10,000 to the power of `weight`.
    let (count, weight) = (raw.try_get_u16()?, i32::from(raw.try_get_i16()?));
    let (sign, decimals) = (raw.try_get_u16()?, raw.try_get_u16()?);
    let groups = (0..count).map(|_| raw.try_get_u16()).collect::<Result<Vec<u16>, _>>()?;
    let digits = |power: i32| {
        let group = usize::try_from(weight - power).ok().and_then(|index| groups.get(index));
        format!("{:04}", group.unwrap_or(&0))
    };

    let sign = match sign {
        0x0000 => "",
        0x4000 => "-",
        0xC000 => return Ok("NaN".into()),
        0xD000 => return Ok("Infinity".into()),
        0xF000 => return Ok("-Infinity".into()),
        _ => return Err("unknown sign of a numeric".into()),
    };
    let whole: String = (0..=weight).rev().map(digits).collect();
    let whole = Some(whole.trim_start_matches('0')).filter(|it| !it.is_empty()).unwrap_or("0");
    if decimals == 0 {
        let text = format!("{sign}{whole}");
        return Ok(text.parse().map_or(Value::Text(text), Value::Integer));
    }
    let fraction: String =
        (1..=i32::from(decimals.div_ceil(4))).map(|place| digits(-place)).collect();
    Ok(format!("{sign}{whole}.{}", &fraction[..decimals.into()]).into())
}
