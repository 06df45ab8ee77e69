//! `text REGEXP pattern`, with the syntax and the results of Python's `re.search`.
//!
//! Rust's syntax looks the same, and differs in `$`, `\w`, `\b`, sets, flags and letter case. So `syntax` reads a pattern as
//! Python does, and writes one for fancy-regex that has no flags and lists the characters of each class.

mod classes;
mod escapes;
mod stepped;
mod syntax;
mod watched;

use std::borrow::Cow;
use std::cell::RefCell;
use std::num::NonZeroUsize;

use fancy_regex::{Regex, RegexBuilder};
use lru::LruCache;

use crate::embedded::node::functions::regexp::stepped::Stepped;
use crate::embedded::node::functions::regexp::syntax::{LONGEST, TOO_LONG, translate};
use crate::embedded::node::functions::regexp::watched::Watched;
use crate::embedded::node::functions::statement::{claim, must_stop};
use crate::embedded::node::functions::value::{Answer, Value, fixed};

/// The steps after which a search that backtracks is given up.
const MOST_STEPS: usize = 10_000_000;
/// The bytes of a compiled pattern. `\w{255}` takes 13 MB for texts that are not ASCII.
const LARGEST: usize = 32 << 20;
/// Those of most patterns. Compiling takes a few times the size of its result.
const USUAL: usize = 256 << 10;
const FOR_COMPILING: usize = 3;

/// A pattern, compiled when it is first needed.
#[derive(Default)]
struct Compiled {
    /// For texts in ASCII, where classes are a hundredth of the size.
    ascii: Option<Pattern>,
    any: Option<Pattern>,
}

enum Search {
    Stepped(Box<Stepped>),
    Backtracking(Box<Regex>),
}

struct Pattern {
    search: Search,
    refuses_empty_text: bool,
}

thread_local! {
    static RECENT: RefCell<LruCache<String, Compiled>> =
        RefCell::new(LruCache::new(const { NonZeroUsize::new(16).unwrap() }));
}

pub(super) fn search(arguments: &[Value<'_>]) -> Answer {
    let [pattern, subject] = fixed(arguments)?;
    let (pattern, text) = (pattern.text()?, as_text(subject)?);
    // Before it is copied into the cache.
    if pattern.len() > LONGEST {
        return Err(TOO_LONG.into());
    }
    RECENT.with_borrow_mut(|recent| {
        let (compiled, is_ascii) = (
            recent.get_or_insert_mut_ref(pattern, Compiled::default),
            text.is_ascii(),
        );
        let place = if is_ascii {
            &mut compiled.ascii
        } else {
            &mut compiled.any
        };
        let pattern = match place {
            Some(pattern) => pattern,
            None => place.insert(compile(pattern, is_ascii)?),
        };
        if pattern.refuses_empty_text && text.is_empty() {
            return Err(
                r"versions of Python differ on \B in an empty text; write (?!\b) for it".into(),
            );
        }
        let is_found = match &mut pattern.search {
            Search::Stepped(search) => search.is_match(&text, must_stop),
            Search::Backtracking(regex) => {
                let text = Watched::new(&text, must_stop);
                let found = regex.is_match(&text);
                let found = (!text.was_stopped()).then_some(found).transpose();
                found.map_err(|error| {
                    format!("the search was given up ({error}); simplify the pattern")
                })?
            }
        };
        Ok(Value::Integer(is_found.ok_or("interrupted")?.into()))
    })
}

fn compile(pattern: &str, for_ascii: bool) -> Answer<Pattern> {
    let translated = translate(pattern, for_ascii)?;
    let refuses_empty_text = translated.refuses_empty_text;
    claim(FOR_COMPILING * USUAL)?;
    let usual = Stepped::new(&translated.text, USUAL);
    let is_small = || {
        (RegexBuilder::new(&translated.text).delegate_size_limit(USUAL))
            .build()
            .is_ok()
    };
    if usual.is_none() && !is_small() {
        claim(FOR_COMPILING * LARGEST)?;
    }
    if let Some(stepped) = usual.or_else(|| Stepped::new(&translated.text, LARGEST)) {
        return Ok(Pattern {
            search: Search::Stepped(Box::new(stepped)),
            refuses_empty_text,
        });
    }
    let regex = RegexBuilder::new(&translated.text)
        .backtrack_limit(MOST_STEPS)
        .delegate_size_limit(LARGEST)
        // Python compares the lower case of each character in a backreference.
        .backref_fold(Some(|one| one.to_lowercase().next().unwrap_or(one)))
        .build()
        .map_err(|error| format!("the pattern is not supported ({error}); simplify it"))?;
    Ok(Pattern {
        search: Search::Backtracking(Box::new(regex)),
        refuses_empty_text,
    })
}

/// Returns a number as Python writes it.
fn as_text<'a>(value: &'a Value<'_>) -> Answer<Cow<'a, str>> {
    Ok(match value {
        Value::Integer(number) => number.to_string().into(),
        Value::Real(number) => {
            // Rust chooses the same digits and the same notation, but its exponent has no plus and may have one digit.
            let text = format!("{number:?}");
            let parts = text.split_once('e');
            let parts =
                parts.and_then(|(digits, power)| Some((digits, power.parse::<i32>().ok()?)));
            parts
                .map(|(digits, power)| format!("{digits}e{power:+03}"))
                .unwrap_or(text)
                .into()
        }
        other => other.text()?.into(),
    })
}
