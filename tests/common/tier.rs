//! The size of a test that can run more or fewer cases. CONTRIBUTING.md describes the tiers.

/// Returns `quick` by default, `full` with `QUIRE_TEST_FULL`, and `soak` with `QUIRE_LONG`.
pub fn size<T>(quick: T, full: T, soak: T) -> T {
    match ["QUIRE_LONG", "QUIRE_TEST_FULL"].map(|name| std::env::var_os(name).is_some()) {
        [true, _] => soak,
        [false, true] => full,
        [false, false] => quick,
    }
}
