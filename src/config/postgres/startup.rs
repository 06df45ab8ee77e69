//! The option `startup_parameters`: settings that are sent in the start-up message of each connection.

use crate::config::entry::Fault;

/// The parameters that the driver sends itself, or with which the server would speak another protocol.
const OWN: [&str; 6] = [
    "user",
    "database",
    "options",
    "application_name",
    "client_encoding",
    "replication",
];

/// Parses `name=value name=value`. A backslash makes the character after it a part of the name or the value.
pub(super) fn parse(text: &str) -> Result<Vec<(String, String)>, Fault> {
    let malformed = || {
        Fault::Expected(
            "of the form name=value name=value, with a backslash before a space in a value",
        )
    };
    let (mut parameters, mut chars) = (Vec::new(), text.chars().peekable());
    loop {
        while chars.next_if(char::is_ascii_whitespace).is_some() {}
        if chars.peek().is_none() {
            return Ok(parameters);
        }
        let (mut name, mut value) = (String::new(), None::<String>);
        while let Some(next) = chars.next_if(|next| !next.is_ascii_whitespace()) {
            let next = match next {
                '=' if value.is_none() => {
                    value = Some(String::new());
                    continue;
                }
                '\\' => chars.next().ok_or_else(malformed)?,
                plain => plain,
            };
            value.as_mut().unwrap_or(&mut name).push(next);
        }
        let value =
            value.filter(|value| !name.is_empty() && !name.contains('\0') && !value.contains('\0'));
        let value = value.ok_or_else(malformed)?;
        if OWN.iter().any(|own| name.eq_ignore_ascii_case(own)) {
            return Err(Fault::Expected(
                "for replication, nor for user, database, options, application_name and client_encoding, which have their \
                 own options",
            ));
        }
        parameters.push((name, value));
    }
}

/// Returns the text that [`parse`] reads as these parameters.
pub(super) fn text(parameters: &[(String, String)]) -> String {
    let escaped = |part: &str, also: char| {
        let mut text = String::with_capacity(part.len());
        for next in part.chars() {
            if next == '\\' || next == also || next.is_ascii_whitespace() {
                text.push('\\');
            }
            text.push(next);
        }
        text
    };
    let pair = |(name, value): &(String, String)| {
        format!("{}={}", escaped(name, '='), escaped(value, ' '))
    };
    parameters.iter().map(pair).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_parameters_are_read_back() {
        let mut random = fastrand::Rng::with_seed(31);
        let mut part = |least| -> String {
            let letters = ['a', ' ', '=', '\\', ',', '\n', 'é'];
            (0..random.usize(least..5))
                .map(|_| letters[random.usize(..letters.len())])
                .collect()
        };
        for count in (0..4).cycle().take(2000) {
            let parameters: Vec<_> = (0..count).map(|_| (part(1), part(0))).collect();
            assert_eq!(parse(&text(&parameters)).ok(), Some(parameters));
            // Any text is read or refused.
            let _ = parse(&part(0));
        }
    }

    #[test]
    fn malformed_parameters_and_those_of_the_driver_are_refused() {
        for text in [
            "a",
            "=1",
            "a=1 b",
            "a=1\\",
            "a=\0",
            "USER=root",
            "replication=1",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
