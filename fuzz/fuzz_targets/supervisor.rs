//! Entry point for libFuzzer. The target is in `fuzz/src/supervisor.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quire_fuzz::supervisor::one(data));
