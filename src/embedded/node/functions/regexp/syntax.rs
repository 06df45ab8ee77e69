//! Reads a pattern of Python's `re`, and writes one with the same meaning for fancy-regex.

use regex_syntax::hir::ClassUnicode;

use crate::embedded::node::functions::regexp::classes::{category, of_ranges, written};
use crate::embedded::node::functions::regexp::escapes::{Flags, Rest, literal};
use crate::embedded::node::functions::value::Answer;

/// How deep groups may be nested. Compiling recurses on the node's stack.
const DEEPEST: usize = 20;
/// The bytes of a translated pattern. A `\w` takes some 14,000.
pub(super) const LONGEST: usize = 4 << 20;
/// The same with its repeats written out. fancy-regex limits only each part between
/// two look-arounds, so one repeat counts for no more than `LONGEST`.
const LONGEST_UNROLLED: u64 = 64 << 20;
pub(super) const TOO_LONG: &str = "the pattern is too long";
const UNLIMITED: u64 = u64::MAX;

pub(super) struct Translated {
    pub(super) text: String,
    /// Whether the result for an empty text may depend on `\B`, which matches there from Python 3.14 on.
    pub(super) refuses_empty_text: bool,
}

/// With `for_ascii`, the result holds only for texts in ASCII.
pub(super) fn translate(pattern: &str, for_ascii: bool) -> Answer<Translated> {
    let mut parser = Parser {
        rest: Rest(pattern),
        for_ascii,
        depth: 0,
        looks_behind: false,
        groups: Vec::new(),
        size: 0,
        depends_on_order: false,
        has_empty_loop: false,
        has_non_boundary: false,
    };
    let flags = parser.leading_flags()?;
    let whole = parser.alternatives(flags)?;
    if !parser.rest.0.is_empty() {
        return Err("a ) has no (".into());
    }
    // Engines end such a loop at different points.
    if parser.depends_on_order && parser.has_empty_loop {
        return Err("a repeated part that may be empty is not supported together with a backreference, an atomic group or \
            a possessive quantifier".into());
    }
    Ok(Translated {
        refuses_empty_text: parser.has_non_boundary && whole.least == 0,
        text: whole.text,
    })
}

/// A translated part of a pattern, with the least and the most characters that it matches.
#[derive(Default)]
struct Piece {
    text: String,
    least: u64,
    most: u64,
    /// The bytes that writing out its repeats would add.
    unrolled: u64,
}

impl Piece {
    fn without_width(text: impl Into<String>) -> Piece {
        Piece {
            text: text.into(),
            ..Piece::default()
        }
    }

    fn append(&mut self, next: &Piece) -> Answer<()> {
        self.text += &next.text;
        self.unrolled += next.unrolled;
        match self.text.len() > 2 * LONGEST || self.unrolled > LONGEST_UNROLLED {
            true => Err(TOO_LONG.into()),
            false => Ok(()),
        }
    }

    fn inside(self, opening: &str) -> Piece {
        Piece {
            text: format!("{opening}{})", self.text),
            ..self
        }
    }
}

struct Group<'a> {
    name: Option<&'a str>,
    /// The least and the most characters, once the group is closed.
    width: Option<(u64, u64)>,
}

struct Parser<'a> {
    rest: Rest<'a>,
    for_ascii: bool,
    depth: usize,
    looks_behind: bool,
    groups: Vec<Group<'a>>,
    /// The bytes of all classes that were written.
    size: usize,
    /// Whether it matters which of several ways to match is tried first.
    depends_on_order: bool,
    has_empty_loop: bool,
    has_non_boundary: bool,
}

impl<'a> Parser<'a> {
    /// Reads groups such as `(?i)`, which may only be at the beginning.
    fn leading_flags(&mut self) -> Answer<Flags> {
        let (mut flags, mut all) = (Flags::default(), String::new());
        loop {
            self.skip_comments(flags)?;
            let mut ahead = self.rest;
            let letters = if ahead.take("(?") {
                flag_letters(&mut ahead)
            } else {
                ""
            };
            if letters.is_empty() || !ahead.take(")") {
                return Ok(flags);
            }
            all += letters;
            (self.rest, flags) = (ahead, changed(flags, &all, "")?);
        }
    }

    fn skip_comments(&mut self, flags: Flags) -> Answer<()> {
        loop {
            if self.rest.take("(?#") {
                self.rest.until(')')?.ok_or("a comment has no )")?;
            } else if flags.is_verbose && self.rest.take("#") {
                self.rest.until('\n')?;
            } else if flags.is_verbose
                && self
                    .rest
                    .0
                    .starts_with([' ', '\t', '\n', '\r', '\x0b', '\x0c'])
            {
                self.rest.next();
            } else {
                return Ok(());
            }
        }
    }

    fn alternatives(&mut self, flags: Flags) -> Answer<Piece> {
        let mut all = self.sequence(flags)?;
        while self.rest.take("|") {
            let next = self.sequence(flags)?;
            all.text.push('|');
            all.append(&next)?;
            (all.least, all.most) = (all.least.min(next.least), all.most.max(next.most));
        }
        Ok(all)
    }

    fn sequence(&mut self, flags: Flags) -> Answer<Piece> {
        let mut all = Piece::default();
        loop {
            self.skip_comments(flags)?;
            if self.rest.0.is_empty() || self.rest.0.starts_with(['|', ')']) {
                return Ok(all);
            }
            if self.counts()?.is_some() {
                return Err("a quantifier follows nothing that can be repeated".into());
            }
            let next = match self.anchor(flags)? {
                Some(anchor) => Piece::without_width(anchor),
                None => {
                    let atom = self.atom(flags)?;
                    self.skip_comments(flags)?;
                    self.repeated(atom)?
                }
            };
            all.append(&next)?;
            all.least = all.least.saturating_add(next.least);
            all.most = all.most.saturating_add(next.most);
        }
    }

    fn anchor(&mut self, flags: Flags) -> Answer<Option<String>> {
        let anchors = ["^", "$", r"\A", r"\Z", r"\z", r"\b", r"\B"];
        let Some(anchor) = anchors.into_iter().find(|anchor| self.rest.take(anchor)) else {
            return Ok(None);
        };
        Ok(Some(match anchor {
            "^" | "$" if flags.has_lines => format!("(?m:{anchor})"),
            "^" | r"\A" => r"\A".into(),
            "$" => r"(?=\n?\z)".into(),
            r"\b" | r"\B" => {
                let word = category('w', flags.is_ascii).ok_or("there is no class of letters")?;
                let word = self.class(&word)?.text;
                self.size += 3 * word.len();
                self.has_non_boundary |= anchor == r"\B";
                let (after_word, after_other) = if anchor == r"\b" {
                    ('!', '=')
                } else {
                    ('=', '!')
                };
                format!("(?:(?<={word})(?{after_word}{word})|(?<!{word})(?{after_other}{word}))")
            }
            _ => r"\z".into(),
        }))
    }

    fn atom(&mut self, flags: Flags) -> Answer<Piece> {
        let class = match self.rest.next().unwrap_or_default() {
            '(' => return self.group(flags),
            '[' => self.rest.set(flags)?,
            '.' if flags.dot_takes_all => of_ranges(&[('\0', char::MAX)]),
            '.' => of_ranges(&[('\0', '\t'), ('\x0b', char::MAX)]),
            '\\' => {
                // A number is octal if it begins with 0 or has three digits.
                let is_octal =
                    self.rest.0.starts_with('0') || { self.rest }.digits(8, 3).len() == 3;
                if !is_octal && let Ok(number) = self.rest.digits(10, 2).parse() {
                    return self.backreference(number, flags);
                }
                self.rest.escape(flags)?
            }
            one => literal(one, flags),
        };
        self.class(&class)
    }

    fn class(&mut self, class: &ClassUnicode) -> Answer<Piece> {
        let text = written(class, self.for_ascii);
        self.size += text.len();
        if self.size > LONGEST {
            return Err(TOO_LONG.into());
        }
        Ok(Piece {
            text,
            least: 1,
            most: 1,
            unrolled: 0,
        })
    }

    /// Reads the least and the most times of a repeat, if one comes next. Other braces are characters.
    fn counts(&mut self) -> Answer<Option<(u64, u64)>> {
        let mut ahead = self.rest;
        let (least, most) = match ahead.next() {
            Some('*') => ("0", ""),
            Some('+') => ("1", ""),
            Some('?') => ("0", "1"),
            Some('{') if !ahead.0.starts_with('}') => {
                let least = ahead.digits(10, usize::MAX);
                let most = if ahead.take(",") {
                    ahead.digits(10, usize::MAX)
                } else {
                    least
                };
                if !ahead.take("}") {
                    return Ok(None);
                }
                (least, most)
            }
            _ => return Ok(None),
        };
        self.rest = ahead;
        let count = |digits: &str, default| match digits {
            "" => Ok(default),
            _ => (digits.parse::<u32>().map(u64::from))
                .map_err(|_| "the repetition count is too large"),
        };
        match (count(least, 0)?, count(most, UNLIMITED)?) {
            (least, most) if least > most => {
                Err("the minimum repetition count is greater than the maximum".into())
            }
            counts => Ok(Some(counts)),
        }
    }

    fn repeated(&mut self, atom: Piece) -> Answer<Piece> {
        let Some((least, most)) = self.counts()? else {
            return Ok(atom);
        };
        self.has_empty_loop |= atom.least == 0 && most > 1;
        let counts = match most {
            UNLIMITED => format!("{{{least},}}"),
            _ => format!("{{{least},{most}}}"),
        };
        let copies = if most == UNLIMITED { least } else { most }.saturating_sub(1);
        let added = (atom.text.len() as u64 + atom.unrolled).saturating_mul(copies);
        let text = if self.rest.take("?") {
            format!("{}{counts}?", atom.text)
        } else if self.rest.take("+") {
            self.depends_on_order = true;
            // Python does not go back into an earlier round either.
            format!("(?>(?>{}){counts})", atom.text)
        } else {
            atom.text + &counts
        };
        Ok(Piece {
            text,
            least: atom.least.saturating_mul(least),
            most: atom.most.saturating_mul(most),
            unrolled: atom.unrolled + added.min(LONGEST as u64),
        })
    }

    /// Reads what follows a `(`.
    fn group(&mut self, flags: Flags) -> Answer<Piece> {
        if !self.rest.take("?") {
            return self.capture(None, flags);
        }
        let openings = ["P<", "P=", ">", "=", "!", "<=", "<!", "("];
        match openings.into_iter().find(|opening| self.rest.take(opening)) {
            Some("P<") => {
                let name = self
                    .rest
                    .until('>')?
                    .filter(|name| is_name(name) && self.number_of(name).is_none());
                self.capture(
                    Some(
                        name.ok_or("a named group needs a valid, unique name, as in (?P<name>…)")?,
                    ),
                    flags,
                )
            }
            Some("P=") => {
                let number = self.rest.until(')')?.and_then(|name| self.number_of(name));
                self.backreference(number.unwrap_or(0), flags)
            }
            Some(">") => {
                self.depends_on_order = true;
                Ok(self.body(flags)?.inside("(?>"))
            }
            Some("(") => Err("a conditional group is not supported; write it with |".into()),
            Some(look) => self.look_around(look, flags),
            None => {
                let added = flag_letters(&mut self.rest);
                let removed = self.rest.take("-").then(|| flag_letters(&mut self.rest));
                if removed == Some("") || !self.rest.take(":") {
                    return Err(
                        "there is no such group, or flags such as (?i) are not at the beginning"
                            .into(),
                    );
                }
                Ok(self
                    .body(changed(flags, added, removed.unwrap_or_default())?)?
                    .inside("(?:"))
            }
        }
    }

    fn body(&mut self, flags: Flags) -> Answer<Piece> {
        if self.depth == DEEPEST {
            return Err(format!(
                "more than {DEEPEST} nested groups are not supported"
            ));
        }
        self.depth += 1;
        let body = self.alternatives(flags)?;
        self.depth -= 1;
        match self.rest.take(")") {
            true => Ok(body),
            false => Err("a ( has no )".into()),
        }
    }

    fn capture(&mut self, name: Option<&'a str>, flags: Flags) -> Answer<Piece> {
        let index = self.groups.len();
        self.groups.push(Group { name, width: None });
        let body = self.body(flags)?;
        self.groups[index].width = Some((body.least, body.most));
        Ok(body.inside("("))
    }

    fn look_around(&mut self, look: &str, flags: Flags) -> Answer<Piece> {
        let (is_behind, outside) = (look.starts_with('<'), self.looks_behind);
        self.looks_behind |= is_behind;
        let body = self.body(flags)?;
        self.looks_behind = outside;
        if is_behind && body.least != body.most {
            return Err("a look-behind must have a fixed width".into());
        }
        Ok(Piece {
            least: 0,
            most: 0,
            ..body.inside(&format!("(?{look}"))
        })
    }

    fn number_of(&self, name: &str) -> Option<usize> {
        let index = self
            .groups
            .iter()
            .position(|group| group.name == Some(name));
        index.map(|index| index + 1)
    }

    fn backreference(&mut self, number: usize, flags: Flags) -> Answer<Piece> {
        let group = number
            .checked_sub(1)
            .and_then(|index| self.groups.get(index));
        let (least, most) = (group.and_then(|group| group.width))
            .ok_or("a backreference does not refer to an earlier group")?;
        if self.looks_behind || (flags.ignores_case && flags.is_ascii) {
            return Err("a backreference is not supported in a look-behind, or with both of the flags a and i".into());
        }
        self.depends_on_order = true;
        let case = if flags.ignores_case { "i" } else { "" };
        let text = format!(r"(?{case}:\k<{number}>)");
        Ok(Piece {
            text,
            least,
            most,
            unrolled: 0,
        })
    }
}

fn is_name(name: &str) -> bool {
    let is_plain = name.chars().all(|one| one.is_alphanumeric() || one == '_');
    is_plain && name.starts_with(|first: char| !first.is_numeric())
}

fn flag_letters<'a>(rest: &mut Rest<'a>) -> &'a str {
    let after = rest.0.trim_start_matches(['a', 'i', 'm', 's', 'u', 'x']);
    let letters = &rest.0[..rest.0.len() - after.len()];
    rest.0 = after;
    letters
}

fn changed(flags: Flags, added: &str, removed: &str) -> Answer<Flags> {
    let contradicts = removed.contains(|letter| "au".contains(letter) || added.contains(letter));
    if contradicts || (added.contains('a') && added.contains('u')) {
        return Err("the flags contradict each other".into());
    }
    let is_on =
        |letter, before: bool| added.contains(letter) || (before && !removed.contains(letter));
    Ok(Flags {
        is_ascii: is_on('a', flags.is_ascii) && !added.contains('u'),
        ignores_case: is_on('i', flags.ignores_case),
        has_lines: is_on('m', flags.has_lines),
        dot_takes_all: is_on('s', flags.dot_takes_all),
        is_verbose: is_on('x', flags.is_verbose),
    })
}
