//! Tests of the checkers, and of the picture of a run. Checkers must find planted anomalies, accept
//! correct histories, and agree with a search through all orders of tiny ones.

mod adya;
mod bank;
mod kept;
mod register;
mod set;
mod support;
mod timeline;
