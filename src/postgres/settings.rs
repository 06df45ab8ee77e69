//! The session settings that a server reports (PostgreSQL's manual, "Asynchronous Operations", ParameterStatus).

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// The name and the value of a setting.
type Setting = (Box<[u8]>, Box<[u8]>);

/// The settings that the server has reported, and those of them that have changed since the session's checkout.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    reported: Vec<Setting>,
    /// The changed settings, with their earlier values.
    changed: Vec<Setting>,
    /// Whether the client encoding was changed from the requested UTF-8 to another one.
    pub(crate) has_wrong_encoding: bool,
    /// Whether a backslash is an escape character in every string.
    pub(crate) escapes: bool,
    /// Equal while the settings are that give a literal time its meaning.
    pub(crate) time_style: u64,
    /// The value of `TimeZone`, which results share.
    pub(crate) zone: Arc<String>,
    /// Whether a reset is about to change some of them back.
    pub(crate) is_being_reset: bool,
}

impl Settings {
    /// Records the body of a ParameterStatus: a name and a value, each followed by a NUL. Ignores a truncated one.
    pub(crate) fn report(&mut self, body: &[u8]) {
        let mut parts = body.split(|byte| *byte == 0);
        let (Some(name), Some(value)) = (parts.next(), parts.next()) else {
            return;
        };
        if name == b"TimeZone" {
            self.zone = Arc::new(String::from_utf8_lossy(value).into_owned());
        }
        let is_utf8 = value.eq_ignore_ascii_case(b"UTF8");
        let known = self.reported.iter_mut().find(|(known, _)| **known == *name);
        let Some((_, old)) = known else {
            self.escapes |= name == b"standard_conforming_strings" && value == b"off";
            self.reported.push((name.into(), value.into()));
            return;
        };
        let old = std::mem::replace(old, value.into());
        match name {
            // This is a state of the server, not of the session.
            b"in_hot_standby" => return,
            b"client_encoding" => {
                self.has_wrong_encoding =
                    !is_utf8 && (self.has_wrong_encoding || old.eq_ignore_ascii_case(b"UTF8"));
            }
            b"TimeZone" | b"DateStyle" | b"IntervalStyle" => {
                for value in [&*old, value] {
                    let mut hasher = DefaultHasher::new();
                    (name, value).hash(&mut hasher);
                    self.time_style ^= hasher.finish();
                }
            }
            b"standard_conforming_strings" => self.escapes = value == b"off",
            _ => {}
        }
        match self.changed.iter().position(|(known, _)| **known == *name) {
            Some(at) if *self.changed[at].1 == *value => drop(self.changed.swap_remove(at)),
            Some(_) => {}
            None if *old != *value => self.changed.push((name.into(), old)),
            None => {}
        }
    }

    /// Returns the last reported value of a setting.
    pub(crate) fn get(&self, name: &str) -> Option<&[u8]> {
        let known = |(known, _): &&Setting| **known == *name.as_bytes();
        self.reported.iter().find(known).map(|(_, value)| &**value)
    }

    /// Reports whether the session's time zone is known to be UTC.
    pub(crate) fn is_utc(&self) -> bool {
        is_utc(self.zone.as_bytes())
    }

    /// Reports whether a setting has changed since the last call to [`keep`](Settings::keep).
    pub(crate) fn has_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(crate) fn keep(&mut self) {
        self.changed.clear();
    }
}

/// Reports whether a value of `TimeZone` is one of the usual names of UTC.
pub(crate) fn is_utc(zone: &[u8]) -> bool {
    matches!(zone.strip_prefix(b"Etc/").unwrap_or(zone), b"UTC" | b"GMT")
}

/// Reports whether a statement that changes the session sets a client encoding other than UTF-8.
pub(crate) fn sets_other_encoding(sql: &str) -> bool {
    let text = sql.to_ascii_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
    (has(&["client_encoding"]) || text.split_ascii_whitespace().take(2).eq(["set", "names"]))
        && !has(&["utf8", "utf-8", "unicode", "default", "reset"])
}

/// Reports whether a statement that is no query may change the schemas in which tables are found.
pub(crate) fn sets_search_path(sql: &str) -> bool {
    sql.to_ascii_lowercase().contains("search_path")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(said: &[&str]) -> Settings {
        let mut settings = Settings::default();
        for body in ["client_encoding\0UTF8\0", "TimeZone\0UTC\0"]
            .iter()
            .chain(said)
        {
            settings.report(body.as_bytes());
        }
        settings
    }

    #[test]
    fn changed_and_restored_settings_are_tracked() {
        assert!(!reported(&[]).has_changed());
        assert!(
            !reported(&[
                "TimeZone\0UTC\0",
                "in_hot_standby\0on\0",
                "in_hot_standby\0off\0"
            ])
            .has_changed()
        );
        let other = "TimeZone\0Europe/Berlin\0";
        let mut settings = reported(&[other]);
        assert!(settings.has_changed());
        settings.keep();
        assert!(!settings.has_changed());
        assert!(!reported(&[other, "TimeZone\0CET\0", "TimeZone\0UTC\0"]).has_changed());
        assert!(!reported(&["cut", ""]).has_changed());
    }

    #[test]
    fn a_changed_encoding_is_noticed() {
        assert!(reported(&["client_encoding\0LATIN1\0"]).has_wrong_encoding);
        let other = ["client_encoding\0LATIN1\0", "client_encoding\0WIN1252\0"];
        assert!(reported(&other).has_wrong_encoding);
        assert!(!reported(&[other[0], "client_encoding\0UTF8\0"]).has_wrong_encoding);
        assert!(reported(&["standard_conforming_strings\0off\0"]).escapes);
        for (sql, is_other) in [
            ("SET client_encoding = 'LATIN1'", true),
            ("set  NAMES 'latin1'", true),
            ("SELECT set_config('client_encoding', 'SJIS', false)", true),
            ("SET client_encoding = 'UTF8'", false),
            ("RESET client_encoding", false),
            ("SET names.a = 1", false),
        ] {
            assert_eq!(sets_other_encoding(sql), is_other, "{sql}");
        }
    }
}
