//! Tests of the history checkers, and of the timeline that is drawn for a run. A checker must find
//! planted anomalies and accept correct histories. For a tiny history, it must agree with a search
//! that tries every order of the operations.

mod adya;
mod bank;
mod kept;
mod register;
mod set;
mod support;
mod timeline;
