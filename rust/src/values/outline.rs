//! Parses the nesting of a text of `Debug` or of JSON, whose brackets, commas and colons are alike.

use std::fmt::{self, Debug, Write};
use std::ops::Range;

/// A deeper text of `Debug` has a cycle through a skipped field.
const DEPTH_MAX: usize = 200;
const DEBUG_BYTES_MAX: usize = 64 << 20;

/// One value in a text.
#[derive(Default)]
pub(super) struct Outline<'a> {
    /// The field or the key under which its parent has it, without quotes.
    pub key: &'a str,
    /// What precedes its bracket, or all of a value without one.
    pub head: &'a str,
    pub bracket: Option<u8>,
    pub parts: Vec<Outline<'a>>,
    pub span: Range<usize>,
}

impl<'a> Outline<'a> {
    /// Returns `None` for a text whose brackets do not match, as a hand-written `Debug` may give.
    pub fn of(text: &'a str) -> Option<Self> {
        Self::parse(text, 0, 0).filter(|whole| whole.span.end == text.len())
    }

    /// Parses from an index up to the comma or the bracket that ends the value.
    fn parse(text: &'a str, start: usize, depth: usize) -> Option<Self> {
        let (bytes, mut at) = (text.as_bytes(), start);
        let mut own = Self { span: start..start, ..Self::default() };
        while let Some(&byte) = bytes.get(at) {
            let since = &text[own.span.start..text.floor_char_boundary(at)];
            match byte {
                b',' | b')' | b']' | b'}' => break,
                b'"' => at = end_of_quote(bytes, at)?,
                b'\'' if since.trim().is_empty() => at = end_of_quote(bytes, at)?,
                b':' if since.ends_with('"') || bytes.get(at + 1) == Some(&b' ') => {
                    own = Self { key: since.trim().trim_matches('"'), span: at + 1..at, ..Self::default() };
                }
                b'(' | b'[' | b'{' if depth < DEPTH_MAX => {
                    (own.head, own.bracket) = (since.trim(), Some(byte));
                    while bytes[at] == byte || bytes[at] == b',' {
                        let part = Self::parse(text, at + 1, depth + 1)?;
                        at = Some(part.span.end).filter(|&end| end < bytes.len())?;
                        if part.bracket.is_some() || !matches!(part.head, "" | "..") {
                            own.parts.push(part);
                        }
                    }
                }
                b'(' | b'[' | b'{' => return None,
                _ => {}
            }
            at += 1;
        }
        own.span.end = at;
        if own.bracket.is_none() {
            own.head = text[own.span.clone()].trim();
        }
        Some(own)
    }
}

fn end_of_quote(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    while *bytes.get(at)? != bytes[start] {
        at += if bytes[at] == b'\\' { 2 } else { 1 };
    }
    Some(at)
}

/// Returns the text of `Debug`, unless it is too deep or too large.
pub(super) fn debug_text(value: &dyn Debug) -> Option<String> {
    let mut bounded = Bounded { text: String::new(), depth: 0 };
    write!(bounded, "{value:?}").ok().map(|()| bounded.text)
}

struct Bounded {
    text: String,
    depth: usize,
}

impl Write for Bounded {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        // A derived `Debug` writes its brackets as these pieces.
        match piece {
            " { " | "(" => self.depth += 1,
            " }" | ", .. }" | ")" => self.depth = self.depth.saturating_sub(1),
            _ => {}
        }
        self.text.push_str(piece);
        if self.depth > DEPTH_MAX || self.text.len() > DEBUG_BYTES_MAX { Err(fmt::Error) } else { Ok(()) }
    }
}
