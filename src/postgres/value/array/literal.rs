//! Reads PostgreSQL's text of an array (its manual, "Array Input and Output Syntax"). Picodata's own reader takes `""` and `"NULL"`
//! for NULL (`decode_text` in its `pgproto/value.rs`).

use std::iter::Peekable;
use std::str::Chars;

use serde_json::Value as Json;

fn is_space(one: &char) -> bool {
    matches!(one, ' ' | '\t'..='\r')
}

/// Returns an array as JSON, with a string or null for each element. Returns `None` for any other text, and for one with bounds
/// or more than so many dimensions.
pub(crate) fn json_of(text: &str, dimensions: usize) -> Option<String> {
    let mut rest = text
        .trim_matches(|one| is_space(&one))
        .strip_prefix('{')?
        .chars()
        .peekable();
    let array = list(&mut rest, dimensions)?;
    rest.next().is_none().then(|| array.to_string())
}

/// Reads an array of at most so many dimensions, behind its opening brace.
fn list(rest: &mut Peekable<Chars<'_>>, dimensions: usize) -> Option<Json> {
    let (mut elements, within) = (Vec::new(), dimensions.checked_sub(1)?);
    loop {
        while rest.next_if(is_space).is_some() {}
        if elements.is_empty() && rest.next_if_eq(&'}').is_some() {
            return Some(elements.into());
        }
        elements.push(match rest.next_if(|one| matches!(one, '"' | '{')) {
            Some('"') => quoted(rest)?,
            Some(_) => list(rest, within)?,
            None => bare(rest)?,
        });
        match rest.find(|one| !is_space(one))? {
            ',' => {}
            '}' => return Some(elements.into()),
            _ => return None,
        }
    }
}

/// Reads an element behind its opening quote.
fn quoted(rest: &mut Peekable<Chars<'_>>) -> Option<Json> {
    let mut element = String::new();
    loop {
        match rest.next()? {
            '"' => return Some(element.into()),
            '\\' => element.push(rest.next()?),
            other => element.push(other),
        }
    }
}

/// Reads an element without quotes, up to the comma or the brace behind it.
fn bare(rest: &mut Peekable<Chars<'_>>) -> Option<Json> {
    let (mut element, mut len, mut has_escape) = (String::new(), 0, false);
    while let Some(next) = rest.next_if(|one| !matches!(one, ',' | '}')) {
        match next {
            '"' | '{' => return None,
            '\\' => element.push(rest.next()?),
            other => element.push(other),
        }
        has_escape |= next == '\\';
        if !is_space(&next) {
            len = element.len();
        }
    }
    element.truncate(len);
    match !has_escape && element.eq_ignore_ascii_case("null") {
        true => Some(Json::Null),
        false => (len > 0).then(|| element.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bare_null_is_null() {
        for (text, json) in [
            (" { } ", "[]"),
            ("{{a} ,{b}}", r#"[["a"],["b"]]"#),
            (
                r#"{a,"","NULL","null",nUll,\NULL}"#,
                r#"["a","","NULL","null",null,"NULL"]"#,
            ),
            (
                r#"{ a b , " c" ,d\ ,"\"\\{,}"}"#,
                r#"["a b"," c","d ","\"\\{,}"]"#,
            ),
        ] {
            assert_eq!(json_of(text, 6).as_deref(), Some(json));
        }
        for text in [
            "",
            "a",
            "{a",
            "{a,}",
            "{,a}",
            "{{{{{{{a}}}}}}}",
            r#"{"a"b}"#,
            r#"{"a}"#,
            r"{a\}",
            "[1:1]={a}",
        ] {
            assert_eq!(json_of(text, 6), None, "{text}");
        }
    }
}
