//! The binary logarithm in integer arithmetic.
//!
//! If floating-point results of two machines differed in the last bit, the machines could disagree about the owner of a
//! slot. So this module uses integers only: a table of 257 values, and straight lines between them. The table is
//! computed by squaring, which gives one binary digit of the logarithm each time. The lines meet the exact curve at 1,
//! where the logarithm is 0. So the relative error stays under 0.2 %, even for the largest hashes. The table is part of
//! placement version 1: `vectors/logarithm.json` has samples of it.

/// The number of binary digits after the point in all logarithms here.
pub(super) const FRACTION_BITS: u32 = 56;
/// The table has a value for each 1/256 between 1 and 2.
const INDEX_BITS: u32 = 8;
/// The number of bits of a mantissa that select a point between two values of the table.
const REST_BITS: u32 = 63 - INDEX_BITS;

const TABLE: [u64; (1 << INDEX_BITS) + 1] = table();

const fn table() -> [u64; (1 << INDEX_BITS) + 1] {
    let mut table = [1 << FRACTION_BITS; (1 << INDEX_BITS) + 1];
    let mut index = 0;
    while index < 1 << INDEX_BITS {
        table[index] = log2_by_squaring(((1 << INDEX_BITS) + index as u64) << REST_BITS);
        index += 1;
    }
    table
}

/// log2 of a number from 1 to 2, rounded down. `number` has 63 binary digits after the point, and the result has
/// [`FRACTION_BITS`].
const fn log2_by_squaring(mut number: u64) -> u64 {
    let mut digits = 0;
    let mut count = 0;
    while count < FRACTION_BITS {
        let square = (number as u128 * number as u128) >> 63;
        let is_two_or_more = square >> 64 != 0;
        digits = digits << 1 | is_two_or_more as u64;
        number = if is_two_or_more { square >> 1 } else { square } as u64;
        count += 1;
    }
    digits
}

/// `-log2((hash | 1) / 2^64)`, with [`FRACTION_BITS`] binary digits after the point.
///
/// The result is 1 (never 0) for the largest hash and 2^62 for the smallest. It never grows with the hash.
#[must_use]
pub(super) fn negative_log2(hash: u64) -> u64 {
    let odd = hash | 1;
    let zeros = odd.leading_zeros();
    let mantissa = odd << zeros;
    let index = (mantissa >> REST_BITS) as usize & ((1 << INDEX_BITS) - 1);
    let rest = mantissa & ((1 << REST_BITS) - 1);
    let low = TABLE[index];
    let step = TABLE[index + 1] - low;
    let fraction = low + ((u128::from(step) * u128::from(rest)) >> REST_BITS) as u64;
    (u64::from(zeros + 1) << FRACTION_BITS) - fraction
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_smallest_and_largest_hash_and_one_half_are_exact() {
        assert_eq!(negative_log2(u64::MAX), 1);
        assert_eq!(negative_log2(0), 64 << FRACTION_BITS);
        // The lowest bit is always set, so one half becomes slightly more than one half.
        let half = negative_log2(1 << 63);
        assert!((1 << FRACTION_BITS) - half <= 1, "{half}");
    }

    proptest! {
        #[test]
        fn the_result_is_close_to_the_real_logarithm(hash: u64) {
            let exact = -((hash | 1) as f64 / 2f64.powi(64)).log2();
            let ours = negative_log2(hash) as f64 / 2f64.powi(FRACTION_BITS as i32);
            // Close to 1 the f64 is imprecise itself, hence the absolute tolerance.
            prop_assert!((ours - exact).abs() <= exact * 0.002 + 1e-12, "{ours} {exact}");
        }

        #[test]
        fn the_result_never_grows_with_the_hash(a: u64, b: u64, close in 0_u64..1000) {
            for (low, high) in [(a.min(b), a.max(b)), (a, a.saturating_add(close))] {
                prop_assert!(negative_log2(low) >= negative_log2(high));
            }
        }
    }
}
