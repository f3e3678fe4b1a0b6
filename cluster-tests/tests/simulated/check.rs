//! Tests of the checkers of histories, and of the timeline that is drawn for a run. A *history*
//! lists the clients' operations and their answers. A checker must accept correct histories, and
//! find the anomalies that a test has put in. For a tiny history, the checker must agree with a
//! search that tries every order of the operations.

mod adya;
mod bank;
mod kept;
mod register;
mod set;
mod support;
mod timeline;
