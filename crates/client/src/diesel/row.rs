//! Rows as Diesel reads them.

use std::ops::Range;

use diesel::row::{self, PartialRow, RowIndex, RowSealed};

use super::backend::Quire;
use crate::{Row, Value};

/// A value that is not NULL, as a `FromSql` gets it. To read a type of your own, pass it on, as in
/// `<String as FromSql<Text, Quire>>::from_sql(value)`.
#[derive(Clone, Copy, Debug)]
pub struct QuireValue<'a>(pub(super) &'a Value);

#[derive(Debug)]
pub struct QuireRow(pub(super) Row);

#[derive(Debug)]
pub struct QuireField<'a> {
    name: &'a str,
    value: &'a Value,
}

impl RowSealed for QuireRow {}

impl RowIndex<usize> for QuireRow {
    fn idx(&self, position: usize) -> Option<usize> {
        (position < self.0.len()).then_some(position)
    }
}

impl RowIndex<&str> for QuireRow {
    fn idx(&self, name: &str) -> Option<usize> {
        self.0.columns().iter().position(|column| column == name)
    }
}

impl<'a> row::Row<'a, Quire> for QuireRow {
    type Field<'f>
        = QuireField<'f>
    where
        'a: 'f;
    type InnerPartialRow = QuireRow;

    fn field_count(&self) -> usize {
        self.0.len()
    }

    fn get<'f, I>(&'f self, index: I) -> Option<QuireField<'f>>
    where
        'a: 'f,
        Self: RowIndex<I>,
    {
        let position = self.idx(index)?;
        let (name, value) = (self.0.columns().get(position)?, self.0.values().get(position)?);
        Some(QuireField { name, value })
    }

    fn partial_row(&self, range: Range<usize>) -> PartialRow<'_, QuireRow> {
        PartialRow::new::<Quire>(self, range)
    }
}

impl<'a> row::Field<'a, Quire> for QuireField<'a> {
    fn field_name(&self) -> Option<&str> {
        Some(self.name)
    }

    fn value(&self) -> Option<QuireValue<'_>> {
        (*self.value != Value::Null).then_some(QuireValue(self.value))
    }
}
