//! One option in a table of options: how its value is parsed and written.

use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use crate::config::Config;
use crate::config::duration::{format_duration, parse_duration};
use crate::config::text::fault_of_name;
use crate::error::{Error, Result};
use crate::net::tls::TlsMode;
use crate::sql::TransactionMode;

/// An option of the connection string.
pub(super) struct OptionEntry {
    pub(super) name: &'static str,
    /// Parses a value and stores it in the configuration.
    pub(super) set: fn(&mut Config, &str) -> Result<(), Fault>,
    /// Returns the value as [`set`](OptionEntry::set) accepts it, or `None` if there is
    /// none or it must not be shown.
    pub(super) get: fn(&Config) -> Option<String>,
}

pub(super) const fn entry(
    name: &'static str,
    set: fn(&mut Config, &str) -> Result<(), Fault>,
    get: fn(&Config) -> Option<String>,
) -> OptionEntry {
    OptionEntry { name, set, get }
}

/// Returns the entry of an option that is stored in one field, whose value a function parses.
macro_rules! field {
    ($name:literal, $($field:ident).+, $parse:ident) => {
        entry(
            $name,
            |config, value| $parse(value).map(|value| config.$($field).+ = value),
            |config| Some(config.$($field).+.text()),
        )
    };
}

/// Returns the entry of an option that is stored in one field and has a word for each value.
macro_rules! words {
    ($name:literal, $($field:ident).+, $wanted:literal, [$($word:literal => $value:expr),+]) => {
        entry(
            $name,
            |config, value| {
                config.$($field).+ = match $crate::config::entry::word(value).as_str() {
                    $($word => $value,)+
                    _ => return Err(Fault::Expected($wanted)),
                };
                Ok(())
            },
            |config| {
                let mut words = [$(($word, $value)),+].into_iter();
                let word = words.find(|(_, value)| *value == config.$($field).+);
                word.map(|(word, _)| word.to_owned())
            },
        )
    };
}

pub(super) use field;
pub(super) use words;

/// The reason why a value is refused.
pub(super) enum Fault {
    /// What the value should have been, for the text "the option … is …, which is not …".
    Expected(&'static str),
    /// What is wrong with the value as a name or a path, for the text "the
    /// option … has a value that …".
    Name(&'static str),
    /// The whole error, for a value that must not be repeated.
    Whole(Error),
}

/// A value that can be written as in a connection string.
pub(super) trait OptionText {
    fn text(&self) -> String;
}

macro_rules! option_text {
    ($($type:ty => |$value:ident| $text:expr),* $(,)?) => {
        $(impl OptionText for $type {
            fn text(&self) -> String {
                let $value = self;
                $text
            }
        })*
    };
}

option_text! {
    Duration => |time| format_duration(*time),
    Option<Duration> => |limit| format_duration(limit.unwrap_or_default()),
    bool => |on| if *on { "on" } else { "off" }.to_owned(),
    u32 => |number| number.to_string(),
    u64 => |number| number.to_string(),
    usize => |number| number.to_string(),
    &str => |word| (*word).to_owned(),
    String => |text| text.clone(),
    TlsMode => |mode| mode.to_string(),
    TransactionMode => |mode| mode.name().to_owned(),
}

const DURATION: &str = "a duration such as 1h30m, 500ms or, in seconds, 5";
const POSITIVE: &str = "a duration above 0 such as 1h30m or 500ms";

pub(super) fn duration(value: &str) -> Result<Duration, Fault> {
    parse_duration(value).ok_or(Fault::Expected(DURATION))
}

pub(super) fn positive(value: &str) -> Result<Duration, Fault> {
    parse_duration(value)
        .filter(|duration| !duration.is_zero())
        .ok_or(Fault::Expected(POSITIVE))
}

/// Parses a duration. 0 means none.
pub(super) fn limit(value: &str) -> Result<Option<Duration>, Fault> {
    duration(value).map(|duration| (!duration.is_zero()).then_some(duration))
}

pub(super) fn count<T: FromStr>(value: &str) -> Result<T, Fault> {
    value
        .trim()
        .parse()
        .map_err(|_| Fault::Expected("a number"))
}

pub(super) fn positive_count<T: FromStr + PartialOrd + From<u8>>(value: &str) -> Result<T, Fault> {
    let number = count(value).ok().filter(|number| *number >= T::from(1));
    number.ok_or(Fault::Expected("a number of at least 1"))
}

/// Returns the value of an option that takes one of some words, as those are written: in lower case, without blanks.
pub(crate) fn word(value: &str) -> String {
    value.trim().to_ascii_lowercase()
}

pub(crate) fn parse_switch(value: &str) -> Option<bool> {
    match word(value).as_str() {
        "on" | "true" | "yes" | "1" => Some(true),
        "off" | "false" | "no" | "0" => Some(false),
        _ => None,
    }
}

pub(super) fn switch(value: &str) -> Result<bool, Fault> {
    parse_switch(value).ok_or(Fault::Expected("on or off"))
}

/// Checks a text for the server, whose protocol ends it with a NUL.
pub(super) fn text(value: &str) -> Result<String, Fault> {
    if value.contains('\0') {
        return Err(Fault::Expected("text without a NUL"));
    }
    Ok(value.to_owned())
}

/// Checks a name, or the path of a file.
pub(super) fn name(value: &str) -> Result<&str, Fault> {
    match fault_of_name(value) {
        Some(fault) => Err(Fault::Name(fault)),
        None => Ok(value),
    }
}

pub(super) fn optional(value: &str) -> Result<Option<String>, Fault> {
    text(value).map(|value| (!value.is_empty()).then_some(value))
}

/// Parses `name=value,name=value`.
pub(super) fn pairs(value: &str) -> Option<Vec<(&str, &str)>> {
    if value.is_empty() {
        return Some(Vec::new());
    }
    value
        .split(',')
        .map(|pair| {
            let (name, value) = pair.split_once('=')?;
            let (name, value) = (name.trim(), value.trim());
            (!name.is_empty() && !value.is_empty()).then_some((name, value))
        })
        .collect()
}

pub(super) fn path(path: Option<&Path>) -> Option<String> {
    path.map(|path| path.to_string_lossy().into_owned())
}
