//! The decimal digits of a float.

/// Returns the shortest text that reads as this float, such as `2.0` or `1e16`.
pub(crate) fn shortest(value: f64) -> String {
    match value.abs() {
        // zmij is several times as quick, but has its own rules for exponents.
        1e-4..1e15 => zmij::Buffer::new().format(value).to_owned(),
        _ => format!("{value:?}"),
    }
}

/// Returns a text that reads as this float even with a relative error of 2^-61, which some versions
/// of SQLite make. That is the shortest text, unless it is too close to another float.
pub(super) fn with_margin(value: f64) -> String {
    let text = shortest(value);
    let size = value.abs();
    if has_wide_margin(size, text.trim_start_matches('-')) == Some(true) {
        text
    } else if reads_back_after_error(size) == Some(true) {
        format!("{value:?}")
    } else {
        format!("{value:.17e}")
    }
}

/// Fast check that `text` reads as `size` even with twice that error. `None` if it has an exponent.
fn has_wide_margin(size: f64, text: &str) -> Option<bool> {
    let (whole, fraction) = text.split_once('.')?;
    let fraction_digits: u64 = fraction.parse().ok()?;
    let scale = 10_u128.pow(fraction.len() as u32);
    let digits = u128::from(whole.parse::<u64>().ok()?) * scale + u128::from(fraction_digits);

    // Both numbers are integers in a unit of `step / scale`, where `step` is the distance to the
    // next lower float.
    let step = size - size.next_down();
    let exact = (size / step) as u128 * scale;
    let written = digits * (1.0 / step) as u128;
    Some(exact.abs_diff(written) + (exact >> 60) + 1 < scale / 2)
}

fn reads_back_after_error(size: f64) -> Option<bool> {
    let shortest = format!("{size:e}").replace('.', "");
    let (digits, exponent) = shortest.split_once('e')?;
    let digits: u128 = format!("{digits:0<21}").parse().ok()?;
    let (exponent, error) = (exponent.parse::<i32>().ok()? - 20, digits >> 61);
    let rounds_back = |digits| format!("{digits}e{exponent}").parse() == Ok(size);
    Some(rounds_back(digits - error) && rounds_back(digits + error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exponent_begins_at_the_same_sizes_as_in_rust() {
        for exponent in -8..20 {
            for value in [1.0, -1.5, 9.999].map(|digits| digits * 10_f64.powi(exponent)) {
                assert_eq!(shortest(value), format!("{value:?}"));
            }
        }
    }

    #[test]
    fn the_quick_proof_passes_most_floats_and_none_without_a_margin() {
        let prices = (1..20_000).map(|cents| f64::from(cents) / 100.0);
        let computed = (1..20_000).map(|n| f64::from(n).sqrt() * 10_f64.powi(n % 20 - 6));
        let powers = (-14..54).map(|exponent| 2_f64.powi(exponent));
        let edges = powers.flat_map(|power| [power.next_down(), power, power.next_up()]);
        let mut proved = 0;
        for size in prices.chain(computed).chain(edges) {
            if has_wide_margin(size, &shortest(size)) == Some(true) {
                assert_eq!(reads_back_after_error(size), Some(true), "{size:?}");
                proved += 1;
            }
        }
        assert!(proved > 35_000, "{proved}");
    }
}
