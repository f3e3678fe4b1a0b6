//! The size of a test that can run more or fewer cases. CONTRIBUTING.md describes the tiers.

/// Returns `quick` by default, `full` with `QUIRE_TEST_FULL`, and `soak` with `QUIRE_TEST_SOAK`.
pub fn size<T>(quick: T, full: T, soak: T) -> T {
    if is_soak() {
        soak
    } else if std::env::var_os("QUIRE_TEST_FULL").is_some() {
        full
    } else {
        quick
    }
}

/// True for the runs that are too long for any tier.
pub fn is_soak() -> bool {
    std::env::var_os("QUIRE_TEST_SOAK").is_some()
}
