//! What a node says of itself: the text in the answer to COPY_FACTS, which is one JSON object.

use serde_json::{Value, json};

use crate::net::tls::contents::{Entry, Kind, Trust};

/// The settings of a node that should be the same in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    /// The version of quorate.
    pub release: String,
    /// Its option `quota`: `auto` or a number of bytes, or `none` from a node of 0.6.
    pub quota: String,
    /// `None` unless the node itself does TLS.
    pub trust: Option<Trust>,
    /// In the order in which it loads them.
    pub extensions: Vec<Extension>,
    /// Whether it has founded its cluster in an empty directory, and has replicated to no other node since.
    pub is_founder: bool,
}

/// A loadable extension of SQLite that a node has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extension {
    /// The name of its file, without the folder and the suffix.
    pub name: String,
    /// The SHA-256 of that file, in hexadecimal.
    pub digest: String,
}

impl Facts {
    pub(crate) fn encode(&self) -> String {
        let entry = |one: &Entry| {
            json!({
                "kind": one.kind as u8, "name": one.name, "issuer": one.issuer, "fingerprint": one.fingerprint,
                "dates": one.dates, "fault": one.fault,
            })
        };
        let trust = self.trust.as_ref().map(|trust| {
            let entries: Vec<_> = trust.entries.iter().map(entry).collect();
            json!({ "entries": entries, "failure": trust.failure })
        });
        let extension = |one: &Extension| json!({ "name": one.name, "digest": one.digest });
        let extensions: Vec<_> = self.extensions.iter().map(extension).collect();
        json!({
            "release": self.release, "quota": self.quota, "trust": trust, "extensions": extensions,
            "is_founder": self.is_founder,
        })
        .to_string()
    }

    /// Leaves out the sections of a kind that a later release has added.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Facts> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let entry = |one: &Value| {
            Some(Entry {
                kind: *Kind::ALL.get(usize::try_from(one["kind"].as_u64()?).ok()?)?,
                name: text(&one["name"])?,
                issuer: text(&one["issuer"])?,
                fingerprint: text(&one["fingerprint"])?,
                dates: (one["dates"][0].as_i64()?, one["dates"][1].as_i64()?),
                fault: text(&one["fault"][0]).zip(text(&one["fault"][1])),
            })
        };
        let extension = |one: &Value| {
            Some(Extension {
                name: text(&one["name"])?,
                digest: text(&one["digest"])?,
            })
        };
        let all: Value = serde_json::from_slice(bytes).ok()?;
        let extensions = all["extensions"].as_array().into_iter().flatten();
        Some(Facts {
            extensions: extensions.map(extension).collect::<Option<_>>()?,
            is_founder: all["is_founder"] == true,
            release: text(&all["release"])?,
            quota: text(&all["quota"])?,
            trust: all["trust"]["entries"].as_array().map(|entries| Trust {
                entries: entries.iter().filter_map(entry).collect(),
                failure: text(&all["trust"]["failure"]),
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_are_read_back_and_no_changed_text_panics() {
        let entry = |kind| Entry {
            kind,
            name: "a \"\0\n é".into(),
            issuer: "ca".into(),
            fingerprint: "00ff".into(),
            dates: (-1, i64::MAX),
            fault: (kind == Kind::List).then(|| ("is broken".into(), "replace it".into())),
        };
        let facts = Facts {
            release: "0.6.0".into(),
            quota: "auto".into(),
            is_founder: true,
            extensions: vec![Extension {
                name: "vec0".into(),
                digest: "00ff".into(),
            }],
            trust: Some(Trust {
                entries: Kind::ALL.map(entry).into(),
                failure: Some("no".into()),
            }),
        };
        let text = facts.encode().into_bytes();
        assert!(!text.contains(&0));
        assert_eq!(Facts::decode(&text), Some(facts));
        let (mut random, mut read) = (fastrand::Rng::with_seed(107), 0);
        for _ in 0..3000 {
            let mut other = text.clone();
            other[random.usize(..text.len())] = *random.choice(b"9-x\"[{,").unwrap();
            read += usize::from(Facts::decode(&other).is_some());
        }
        assert!(read > 300, "{read}");
    }
}
