//! Numbers with their nouns, in the singular or the plural.

use std::fmt::Display;

/// "1 copy" or "3 copies": the number, and the words that fit it.
pub fn count(number: impl Display, one: &str, several: &str) -> String {
    let number = number.to_string();
    format!("{number} {}", if number == "1" { one } else { several })
}
