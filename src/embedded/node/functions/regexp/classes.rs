//! Sets of characters as Python's `re` defines them.

use std::fmt::Write;

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, HirKind};

/// The letters i, I, İ and ı, which are one letter to Python if case is ignored, and three to Unicode.
const I: [(char, char); 3] = [('I', 'I'), ('i', 'i'), ('\u{130}', '\u{131}')];
const ASCII: [(char, char); 1] = [('\0', '\x7f')];

pub(super) fn of_ranges(ranges: &[(char, char)]) -> ClassUnicode {
    ClassUnicode::new(
        ranges
            .iter()
            .map(|(first, last)| ClassUnicodeRange::new(*first, *last)),
    )
}

/// Returns the class of `\d`, `\s` or `\w`, or its opposite for a capital letter.
pub(super) fn category(letter: char, is_ascii: bool) -> Option<ClassUnicode> {
    let syntax = match (letter.to_ascii_lowercase(), is_ascii) {
        ('d', true) => "[0-9]",
        ('d', false) => r"\p{Nd}",
        ('s', true) => r"[\t-\r ]",
        ('s', false) => r"[\t-\r\x1c-\x1f\x{85}\p{Z}]",
        ('w', true) => "[0-9A-Za-z_]",
        ('w', false) => r"[\p{L}\p{N}_]",
        _ => return None,
    };
    let HirKind::Class(Class::Unicode(mut class)) = regex_syntax::parse(syntax).ok()?.into_kind()
    else {
        return None;
    };
    if letter.is_ascii_uppercase() {
        class.negate();
    }
    Some(class)
}

fn within(class: &ClassUnicode, ranges: &[(char, char)]) -> ClassUnicode {
    let mut common = of_ranges(ranges);
    common.intersect(class);
    common
}

/// Adds the other cases of each letter, or only those in ASCII of the letters in ASCII.
pub(super) fn add_cases(class: &mut ClassUnicode, is_ascii: bool) {
    if is_ascii {
        let mut letters = within(class, &ASCII);
        letters.case_fold_simple();
        return class.union(&within(&letters, &ASCII));
    }
    class.case_fold_simple();
    if !within(class, &I).ranges().is_empty() {
        class.union(&of_ranges(&I));
    }
}

/// Writes a class for fancy-regex. If it is for texts in ASCII, it has no other characters.
pub(super) fn written(class: &ClassUnicode, for_ascii: bool) -> String {
    let class = if for_ascii {
        &within(class, &ASCII)
    } else {
        class
    };
    match class.ranges() {
        [] => r"[^\x{0}-\x{10ffff}]".into(),
        [one] if one.start() == one.end() => format!(r"\x{{{:x}}}", u32::from(one.start())),
        ranges => {
            let mut text = String::from("[");
            for range in ranges {
                let (first, last) = (u32::from(range.start()), u32::from(range.end()));
                // A String takes any text.
                let _ = write!(text, r"\x{{{first:x}}}-\x{{{last:x}}}");
            }
            text + "]"
        }
    }
}
