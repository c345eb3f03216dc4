//! 128-bit ids written as 25 characters of base 36, as Docker writes the ids of Swarm objects.

use std::fmt;

/// The digits of base 36 in order.
const ALPHABET: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// 36^25 is just above 2^129, so every 128-bit number fits into 25 digits.
const LENGTH: usize = 25;
/// How many digits fit into 64 bits, whose division is far quicker than that of 128.
const WORD_DIGITS: u32 = 12;

/// A 128-bit number that prints and parses as 25 characters of base 36.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Base36(pub u128);

/// Why a text is not an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseIdError {
    /// Not 25 characters long.
    #[error("an id has 25 characters, not {0}")]
    Length(usize),
    /// A character other than `0-9` and `a-z`, or a number of more than 128 bits.
    #[error("an id has only the characters 0-9 and a-z, and fits 128 bits")]
    Digit,
}

impl fmt::Display for Base36 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [b'0'; LENGTH];
        let mut rest = self.0;
        for word in digits.rchunks_mut(WORD_DIGITS as usize) {
            let base = 36_u128.pow(WORD_DIGITS);
            let mut low = u64::try_from(rest % base).map_err(|_| fmt::Error)?;
            rest /= base;
            for digit in word.iter_mut().rev() {
                *digit = ALPHABET[(low % 36) as usize];
                low /= 36;
            }
        }
        f.pad(std::str::from_utf8(&digits).map_err(|_| fmt::Error)?)
    }
}

impl std::str::FromStr for Base36 {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        if text.len() != LENGTH {
            return Err(ParseIdError::Length(text.len()));
        }
        text.bytes()
            .try_fold(0_u128, |number, byte| {
                let digit = ALPHABET.iter().position(|known| *known == byte)?;
                number.checked_mul(36)?.checked_add(digit as u128)
            })
            .map(Self)
            .ok_or(ParseIdError::Digit)
    }
}

/// Gives a type of ids its text form. The two functions convert its content to a number and back.
macro_rules! shown_as_base36 {
    ($id:ident, $to_number:path, $from_number:path) => {
        impl std::fmt::Display for $id {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&$crate::identity::Base36($to_number(self.0)), f)
            }
        }

        impl std::fmt::Debug for $id {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        }

        impl std::str::FromStr for $id {
            type Err = $crate::identity::ParseIdError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let number: $crate::identity::Base36 = text.parse()?;
                Ok(Self($from_number(number.0)))
            }
        }
    };
}
pub(super) use shown_as_base36;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_largest_id_has_25_characters() {
        assert_eq!(Base36(u128::MAX).to_string(), "f5lxx1zz5pnorynqglhzmsp33");
        assert_eq!(Base36(0).to_string(), "0".repeat(25));
    }

    #[test]
    fn invalid_ids_are_refused() {
        assert_eq!("abc".parse::<Base36>(), Err(ParseIdError::Length(3)));
        assert_eq!("Z".repeat(25).parse::<Base36>(), Err(ParseIdError::Digit));
        assert_eq!("z".repeat(25).parse::<Base36>(), Err(ParseIdError::Digit));
    }

    proptest! {
        #[test]
        fn printing_and_parsing_agree(number: u128) {
            prop_assert_eq!(Base36(number).to_string().parse(), Ok(Base36(number)));
        }
    }
}
