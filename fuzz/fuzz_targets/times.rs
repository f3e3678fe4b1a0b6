//! Entry point for libFuzzer. The target is in `fuzz/src/times.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quire_fuzz::times::one(data));
