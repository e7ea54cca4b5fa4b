//! Redis' glob patterns: `*`, `?`, `[a-c]`, `[^x]` and `\` before a byte that means itself.
//!
//! Redis' own matcher calls itself at each star, which a pattern with many stars turns into an
//! exponential search, and reads a class again for each byte of a key. Here a pattern is bounded
//! and compiled once, a class into a set of bytes, and only the last star is ever tried again. So a
//! key costs the number of its bytes times the number of tokens behind that star, at the most.

/// The longest pattern, in bytes.
pub const LONGEST_PATTERN: usize = 1024;

/// A pattern, ready to be compared with many keys.
#[derive(Clone, Debug)]
pub struct Pattern {
    tokens: Box<[Token]>,
    classes: Box<[Class]>,
}

/// A set of bytes, with one bit for each.
type Class = [u64; 4];

#[derive(Clone, Debug)]
enum Token {
    /// Any number of bytes.
    Star,
    /// Any byte.
    Any,
    /// This byte.
    Byte(u8),
    /// A byte of the class with this index.
    Class(u16),
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// The text of the error reply to one that is too long.
    pub fn new(pattern: &[u8]) -> Result<Self, String> {
        if pattern.len() > LONGEST_PATTERN {
            let text = format!(
                "ERR pattern of {} bytes is longer than the limit of {LONGEST_PATTERN} bytes",
                pattern.len()
            );
            return Err(text);
        }
        let (mut tokens, mut classes, mut rest) = (Vec::new(), Vec::new(), pattern);
        loop {
            let (token, after) = match rest {
                [] => return Ok(Pattern { tokens: tokens.into(), classes: classes.into() }),
                [b'*', after @ ..] => (Token::Star, after),
                [b'?', after @ ..] => (Token::Any, after),
                [b'[', class @ ..] => {
                    let (class, after) = compile_class(class);
                    classes.push(class);
                    (Token::Class(classes.len() as u16 - 1), after)
                }
                [b'\\', literal, after @ ..] | [literal, after @ ..] => {
                    (Token::Byte(*literal), after)
                }
            };
            tokens.push(token);
            rest = after;
        }
    }

    /// Returns an upper bound on the bytes that a pattern holds once it is compiled.
    #[doc(hidden)]
    pub fn compiled_bytes(pattern: &[u8]) -> usize {
        let classes = pattern.iter().filter(|byte| **byte == b'[').count();
        pattern.len() * size_of::<Token>() + classes * size_of::<Class>()
    }

    /// Whether the whole of `text` matches.
    pub fn matches(&self, text: &[u8]) -> bool {
        let (mut rest, mut at) = (&self.tokens[..], 0);
        // Behind the last star: what must match, and from where in `text` to try next.
        let mut retry: Option<(&[Token], usize)> = None;
        loop {
            match rest {
                // Whatever follows, however long it is.
                [Token::Star] => return true,
                [Token::Star, after @ ..] => {
                    (retry, rest) = (Some((after, at)), after);
                    continue;
                }
                _ => {}
            }
            match (rest, text.get(at)) {
                ([], None) => return true,
                ([token, after @ ..], Some(byte)) if token.takes(*byte, &self.classes) => {
                    (rest, at) = (after, at + 1);
                    continue;
                }
                _ => {}
            }
            match retry {
                Some((after, from)) if from < text.len() => {
                    (retry, rest, at) = (Some((after, from + 1)), after, from + 1);
                }
                _ => return false,
            }
        }
    }
}

impl Token {
    fn takes(&self, byte: u8, classes: &[Class]) -> bool {
        match self {
            Token::Star => false,
            Token::Any => true,
            Token::Byte(literal) => *literal == byte,
            Token::Class(index) => {
                classes[usize::from(*index)][usize::from(byte >> 6)] & (1 << (byte & 63)) != 0
            }
        }
    }
}

/// A class (what follows `[`) as a set, and what follows the class. One that is never closed ends
/// with the pattern, as in Redis.
fn compile_class(class: &[u8]) -> (Class, &[u8]) {
    let (negated, mut rest) = match class {
        [b'^', rest @ ..] => (true, rest),
        _ => (false, class),
    };
    let mut set = [0_u64; 4];
    let mut add = |from: u8, to: u8| {
        for byte in from.min(to)..=from.max(to) {
            set[usize::from(byte >> 6)] |= 1 << (byte & 63);
        }
    };
    let after = loop {
        rest = match rest {
            [] => break rest,
            [b']', after @ ..] => break after,
            [b'\\', literal, after @ ..] => {
                add(*literal, *literal);
                after
            }
            [from, b'-', to, after @ ..] => {
                add(*from, *to);
                after
            }
            [literal, after @ ..] => {
                add(*literal, *literal);
                after
            }
        };
    };
    if negated {
        set = set.map(|bits| !bits);
    }
    (set, after)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &[u8], text: &[u8]) -> bool {
        Pattern::new(pattern).expect("not too long").matches(text)
    }

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("*", "anything", true),
            ("", "", true),
            ("", "a", false),
            ("a*c", "abc", true),
            ("a*c", "abcd", false),
            ("a**c*", "ac", true),
            ("h?llo", "hello", true),
            ("h?llo", "hllo", false),
            ("h[ae]llo", "hallo", true),
            ("h[ae]llo", "hillo", false),
            ("h[^e]llo", "hello", false),
            ("h[a-c]llo", "hbllo", true),
            ("h[c-a]llo", "hbllo", true),
            ("h[a", "ha", true),
            ("h[", "h[", false),
            ("h[]a", "ha", false),
            ("h[^]a", "hxa", true),
            ("h[^a-y]", "hz", true),
            ("\\*", "*", true),
            ("\\*", "a", false),
            ("[\\]]", "]", true),
            ("user:*:name", "user:1:2:name", true),
            ("a\\", "a\\", true),
        ] {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn the_longest_pattern_and_key_take_a_bounded_time() {
        // Each takes some hundred thousand steps. An exponential search would not end.
        let key = "a".repeat(510);
        for pattern in [
            "a*".repeat(LONGEST_PATTERN / 2 - 1) + "b",
            "*".to_string() + &"?".repeat(300) + "b",
            "*".to_string() + &"a".repeat(500) + "b",
            "*[".to_string() + &"b".repeat(LONGEST_PATTERN - 2),
            "*[ab]".repeat(200),
        ] {
            assert_eq!(matches(pattern.as_bytes(), key.as_bytes()), pattern.starts_with("*[ab]"));
        }
    }

    #[test]
    fn a_longer_pattern_is_refused() {
        assert!(Pattern::new(&[b'b'; LONGEST_PATTERN]).is_ok());
        let Err(text) = Pattern::new(&[b'b'; 131_072]) else { panic!("taken") };
        assert_eq!(text, "ERR pattern of 131072 bytes is longer than the limit of 1024 bytes");
    }
}
