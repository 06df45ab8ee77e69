//! Parses the errors and notices of a server. No I/O.

use crate::error::{Error, ErrorField, ErrorKind, Fields, Result};

// The codes of the fields (PostgreSQL's manual, "Error and Notice Message Fields").
const SEVERITY: u8 = b'V';
const TRANSLATED_SEVERITY: u8 = b'S';
const CODE: u8 = b'C';
const MESSAGE: u8 = b'M';
const DETAIL: u8 = b'D';
const HINT: u8 = b'H';
/// The fields that are returned as they are.
const GIVEN: [(u8, ErrorField); 12] = [
    (b'P', ErrorField::Position),
    (b'p', ErrorField::InternalPosition),
    (b'q', ErrorField::InternalQuery),
    (b'W', ErrorField::Where),
    (b's', ErrorField::Schema),
    (b't', ErrorField::Table),
    (b'c', ErrorField::Column),
    (b'd', ErrorField::DataType),
    (b'n', ErrorField::Constraint),
    (b'F', ErrorField::File),
    (b'L', ErrorField::Line),
    (b'R', ErrorField::Routine),
];

/// An error or a notice of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerError {
    /// Whether it ends the connection.
    pub(crate) is_fatal: bool,
    /// The SQLSTATE.
    pub(crate) code: String,
    pub(crate) message: String,
    pub(crate) detail: Option<String>,
    pub(crate) hint: Option<String>,
    /// The other fields.
    pub(crate) fields: Fields,
}

impl ServerError {
    /// Returns the class of the SQLSTATE: its first two characters.
    pub(crate) fn class(&self) -> &str {
        self.code.get(..2).unwrap_or_default()
    }

    pub(crate) fn has(&self, field: ErrorField) -> bool {
        self.fields.get(field).is_some()
    }

    /// Parses the body of an ErrorResponse or a NoticeResponse.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Protocol`] if a field is truncated, or there is no code.
    pub(crate) fn parse(body: &[u8]) -> Result<Self> {
        let mut error = ServerError::default();
        let mut translated = None;
        let mut rest = body;
        loop {
            let Some((field, after)) = rest.split_first() else {
                return Err(malformed());
            };
            if *field == 0 {
                break;
            }
            let Some(end) = after.iter().position(|byte| *byte == 0) else {
                return Err(malformed());
            };
            let (text, after) = after.split_at(end);
            rest = after.get(1..).unwrap_or_default();
            let text = String::from_utf8_lossy(text).into_owned();
            match *field {
                SEVERITY => {
                    error.is_fatal = matches!(&*text, "FATAL" | "PANIC");
                    error.fields.set(ErrorField::Severity, text);
                }
                TRANSLATED_SEVERITY => translated = Some(text),
                CODE => error.code = text,
                MESSAGE => error.message = text,
                DETAIL => error.detail = Some(text),
                HINT => error.hint = Some(text),
                code => {
                    if let Some((_, given)) = GIVEN.iter().find(|(known, _)| *known == code) {
                        error.fields.set(*given, text);
                    }
                }
            }
        }
        // Picodata sends this severity alone, and translates nothing.
        if let (None, Some(text)) = (error.fields.get(ErrorField::Severity), translated) {
            error.fields.set(ErrorField::Severity, text);
        }
        if error.code.is_empty() {
            return Err(malformed());
        }
        Ok(error)
    }
}

fn malformed() -> Error {
    Error::new(
        ErrorKind::Protocol,
        "an error message from the server is malformed",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] =
        b"SFEHLER\0VERROR\0C23505\0Mduplicate key\0DKey (id)=(1) exists.\0Hlook\0P7\0p3\0qSELECT 1\0\
          Wfunction f()\0ss1\0tt1\0cc1\0dd1\0nn1\0Fnbtinsert.c\0L666\0R_bt_check_unique\0X?\0\0";

    #[test]
    fn the_fields_are_read() {
        let error = ServerError::parse(BODY).unwrap();
        assert_eq!((&*error.code, &*error.message), ("23505", "duplicate key"));
        assert_eq!(
            error.fields.get(ErrorField::Routine),
            Some("_bt_check_unique")
        );
        assert!(!error.is_fatal);
        let fields: Vec<_> = error.fields.iter().map(|(_, text)| text).collect();
        assert_eq!(
            fields,
            [
                "ERROR",
                "7",
                "3",
                "SELECT 1",
                "function f()",
                "s1",
                "t1",
                "c1",
                "d1",
                "n1",
                "nbtinsert.c",
                "666",
                "_bt_check_unique",
            ]
        );
        assert_eq!(error.fields.get(ErrorField::Constraint), Some("n1"));
        let fatal = ServerError::parse(b"VFATAL\0C57P01\0Mgoing\0\0").unwrap();
        assert!(fatal.is_fatal);
        let picodata = ServerError::parse(b"SERROR\0CXX000\0Mtext\0\0").unwrap();
        let fields: Vec<_> = picodata.fields.iter().collect();
        assert_eq!(fields, [(ErrorField::Severity, "ERROR")]);
    }

    #[test]
    fn a_truncated_error_is_refused() {
        for cut in 0..BODY.len() {
            let error = ServerError::parse(&BODY[..cut]).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Protocol, "{cut}");
        }
        for body in [&b"\0"[..], b"Mtext\0\0"] {
            assert!(ServerError::parse(body).is_err());
        }
    }
}
