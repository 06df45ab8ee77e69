//! Compares distinguished names as OpenSSL does (RFC 5280, section 7.1): without regard to the type of a string, the case of its
//! ASCII letters, and the length of its white space.

use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The identifier of an attribute, the tag of its value unless that is a string, and the value.
type Attribute = (Vec<u8>, Option<u32>, Vec<u8>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name(Vec<Vec<Attribute>>);

impl Name {
    pub(super) fn of(name: &X509Name<'_>) -> Self {
        let parts = name.iter_rdn().map(|part| {
            let mut attributes: Vec<_> = part.iter().map(attribute).collect();
            attributes.sort();
            attributes
        });
        Name(parts.collect())
    }

    /// Reports whether it begins with the parts of `base`.
    pub(super) fn is_within(&self, base: &Name) -> bool {
        self.0.starts_with(&base.0)
    }

    /// Reports whether it has a value that is not compared as a string, and might equal one that is.
    pub(super) fn has_other_type(&self) -> bool {
        self.0.iter().flatten().any(|(_, tag, _)| tag.is_some())
    }
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Attribute {
    let (kind, value) = (
        attribute.attr_type().as_bytes().to_vec(),
        attribute.attr_value(),
    );
    match attribute.as_str() {
        Ok(text) => {
            let words: Vec<_> = text.split_ascii_whitespace().collect();
            (
                kind,
                None,
                words.join(" ").to_ascii_lowercase().into_bytes(),
            )
        }
        Err(_) => (kind, Some(value.tag().0), value.data.to_vec()),
    }
}
