//! The rules for clients of all protocols.

pub(super) mod denied;
pub(super) mod records;
mod timing;
