//! The value of the option `extensions`: files, separated by commas.

use std::path::{self, Path, PathBuf};

/// What the value has to be, for an error.
pub(crate) const EXTENSIONS_FORM: &str = "a list of files such as /lib/one.so,./two.so";

/// Returns the files, each [`located`](locate_extension). A backslash before a comma or a backslash makes that a part of a name.
pub(crate) fn parse_extensions(text: &str) -> Option<Vec<PathBuf>> {
    if text.trim().is_empty() {
        return Some(Vec::new());
    }
    let (mut names, mut name) = (Vec::new(), String::new());
    let mut chars = text.chars().peekable();
    while let Some(char) = chars.next() {
        match char {
            ',' => names.push(std::mem::take(&mut name)),
            '\\' => name.push(chars.next_if(|next| ",\\".contains(*next)).unwrap_or(char)),
            _ => name.push(char),
        }
    }
    names.push(name);
    let file = |name: &String| {
        let is_fit = !name.contains(char::is_control) && !name.trim().is_empty();
        is_fit.then(|| locate_extension(Path::new(name.trim())))
    };
    names.iter().map(file).collect()
}

/// Returns the value for some files, or `None` if a path is not UTF-8.
pub(super) fn extensions_text(files: &[PathBuf]) -> Option<String> {
    let name = |file: &PathBuf| Some(file.to_str()?.replace('\\', "\\\\").replace(',', "\\,"));
    Some(
        files
            .iter()
            .map(name)
            .collect::<Option<Vec<_>>>()?
            .join(","),
    )
}

/// Makes a path absolute, since the node may start later or in another process. As in SQLite, a name without a slash is that of a
/// library of the system.
pub(crate) fn locate_extension(file: &Path) -> PathBuf {
    let has_folder = file.parent().is_some_and(|parent| parent != Path::new(""));
    // Without a working directory, the start says that the file is missing.
    let absolute = has_folder.then(|| path::absolute(file).ok()).flatten();
    absolute.unwrap_or_else(|| file.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_and_written_back() {
        let here = std::env::current_dir().unwrap().join("near.so");
        let files = parse_extensions(r"/a\,b/ü x.so , bare,./near.so,/c\\,/d\e").unwrap();
        let wanted = [
            "/a,b/ü x.so",
            "bare",
            here.to_str().unwrap(),
            r"/c\",
            r"/d\e",
        ];
        assert_eq!(files, wanted.map(PathBuf::from));
        let text = extensions_text(&files).unwrap();
        assert_eq!(parse_extensions(&text), Some(files));
        assert_eq!(parse_extensions(""), Some(Vec::new()));
        for text in [",", "a,", "a, ,b", "a\0", "a\n"] {
            assert_eq!(parse_extensions(text), None, "{text:?}");
        }
    }
}
