//! The package `quire-db` under its name of version 0.1.

pub use db::*;

#[cfg(test)]
mod tests {
    #[test]
    fn modules_and_macros_are_those_of_quire_db() {
        let values: Vec<db::client::Value> = crate::params![7];
        assert_eq!(values, [crate::driver::Value::Integer(7)]);
        assert_eq!(crate::node::Config::default(), db::node::Config::default());
    }

    #[test]
    fn the_program_is_that_of_quire_db() {
        assert_eq!(include_str!("main.rs"), include_str!("../../../src/main.rs"));
        assert_eq!(include_str!("static_nss.rs"), include_str!("../../../src/static_nss.rs"));
    }
}
