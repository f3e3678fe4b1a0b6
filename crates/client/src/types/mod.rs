//! Values, parameters and rows, and their conversions from and to Rust types.

pub(crate) mod params;
pub(crate) mod rows;
pub(crate) mod typed;
pub(crate) mod value;
