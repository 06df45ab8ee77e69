//! The characters of a pattern, and those that are written with a backslash or in a set.

use regex_syntax::hir::ClassUnicode;

use crate::embedded::node::functions::regexp::classes::{add_cases, category, of_ranges};
use crate::embedded::node::functions::value::Answer;

/// The flags at a place in a pattern.
#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    pub(super) is_ascii: bool,
    pub(super) ignores_case: bool,
    pub(super) has_lines: bool,
    pub(super) dot_takes_all: bool,
    pub(super) is_verbose: bool,
}

/// The part of a pattern that is not read yet.
#[derive(Clone, Copy)]
pub(super) struct Rest<'a>(pub(super) &'a str);

/// A part of a set.
enum Member {
    One(char),
    Category(ClassUnicode),
}

impl<'a> Rest<'a> {
    pub(super) fn next(&mut self) -> Option<char> {
        let mut characters = self.0.chars();
        let next = characters.next();
        self.0 = characters.as_str();
        next
    }

    /// Reads `wanted` if it comes next.
    pub(super) fn take(&mut self, wanted: &str) -> bool {
        let rest = self.0.strip_prefix(wanted);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    /// Reads up to `most` digits.
    pub(super) fn digits(&mut self, radix: u32, most: usize) -> &'a str {
        let count = self
            .0
            .chars()
            .take(most)
            .take_while(|one| one.is_digit(radix))
            .count();
        let (digits, rest) = self.0.split_at(count);
        self.0 = rest;
        digits
    }

    /// Reads past the next `end` that has no backslash. Returns what is before it, or `None` if the pattern ends first.
    pub(super) fn until(&mut self, end: char) -> Answer<Option<&'a str>> {
        let all = self.0;
        while let Some(next) = self.next() {
            if next == end {
                return Ok(Some(&all[..all.len() - self.0.len() - end.len_utf8()]));
            }
            if next == '\\' {
                self.after_backslash()?;
            }
        }
        Ok(None)
    }

    fn after_backslash(&mut self) -> Answer<char> {
        self.next()
            .ok_or_else(|| "the pattern ends with a backslash".into())
    }

    /// Reads what follows a backslash, as a character or a category.
    pub(super) fn escape(&mut self, flags: Flags) -> Answer<ClassUnicode> {
        Ok(match self.escaped(flags)? {
            Member::One(one) => literal(one, flags),
            Member::Category(class) => class,
        })
    }

    fn escaped(&mut self, flags: Flags) -> Answer<Member> {
        if let octal @ [_, ..] = self.digits(8, 3).as_bytes() {
            let code = octal
                .iter()
                .fold(0, |code, digit| 8 * code + u32::from(digit - b'0'));
            let code = u8::try_from(code).map_err(|_| r"an octal escape is above \377")?;
            return Ok(Member::One(code.into()));
        }
        let letter = self.after_backslash()?;
        if let Some(class) = category(letter, flags.is_ascii) {
            return Ok(Member::Category(class));
        }
        Ok(Member::One(match letter {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'x' => self.hexadecimal(2)?,
            'u' => self.hexadecimal(4)?,
            'U' => self.hexadecimal(8)?,
            'N' => return Err(r"\N{…} is not supported; write the character itself".into()),
            _ if letter.is_ascii_alphanumeric() => {
                return Err(format!(r"there is no escape \{letter}"));
            }
            _ => letter,
        }))
    }

    fn hexadecimal(&mut self, count: usize) -> Answer<char> {
        let digits = self.digits(16, count);
        let code = u32::from_str_radix(digits, 16)
            .ok()
            .filter(|_| digits.len() == count);
        (code.and_then(char::from_u32))
            .ok_or_else(|| format!("an escape needs the {count} hexadecimal digits of a character"))
    }

    /// Reads what follows a `[`.
    pub(super) fn set(&mut self, flags: Flags) -> Answer<ClassUnicode> {
        let is_negated = self.take("^");
        let (mut ranges, mut categories) = (Vec::new(), ClassUnicode::empty());
        // The first member may be a `]`.
        loop {
            let first = self.member(flags)?;
            let is_range = !self.0.starts_with("-]") && self.take("-");
            let last = is_range.then(|| self.member(flags)).transpose()?;
            match (first, last) {
                (Member::Category(class), None) => categories.union(&class),
                (Member::One(one), None) => ranges.push((one, one)),
                (Member::One(first), Some(Member::One(last))) if first <= last => {
                    ranges.push((first, last))
                }
                _ => {
                    return Err("a range in a character class must be two characters in ascending order, as in [a-z]".into());
                }
            }
            if self.take("]") {
                break;
            }
        }
        let mut class = of_ranges(&ranges);
        if flags.ignores_case {
            add_cases(&mut class, flags.is_ascii);
        }
        class.union(&categories);
        if is_negated {
            class.negate();
        }
        Ok(class)
    }

    fn member(&mut self, flags: Flags) -> Answer<Member> {
        match self.next().ok_or("a [ has no ]")? {
            '\\' => self.escaped(flags),
            one => Ok(Member::One(one)),
        }
    }
}

/// Returns the characters that match a character of the pattern.
pub(super) fn literal(one: char, flags: Flags) -> ClassUnicode {
    let mut class = of_ranges(&[(one, one)]);
    if flags.ignores_case {
        add_cases(&mut class, flags.is_ascii);
    }
    class
}
