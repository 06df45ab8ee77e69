//! The interactive shell: line editing, Tab completion of keywords, tables, columns, commands and the files of
//! commands, and the history of typed lines, which successive shells share.

use std::cell::RefCell;
use std::env;
use std::fs::DirBuilder;
use std::io::{self, IsTerminal};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate::{Database, ErrorKind, Pool};
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};

use super::catalog::{self, Column, Server, as_typed};
use super::commands::{self, in_home, pager_command};
use super::output::Format;
use super::output::text::is_special;
use super::script::{Input, is_word};
use super::shell::{Shell, note};
use crate::common::Stop;

/// The maximum number of entries in the history.
const HISTORY_LENGTH: usize = 10_000;

/// The time limit for reading the tables while the user waits for a completion.
const TABLES_TIMEOUT: Duration = Duration::from_secs(1);

/// Commands whose first argument is a file.
const WITH_FILE: [&str; 5] = [".dump", ".export", ".import", ".read", "\\i"];

/// Reads and runs statements until Ctrl-D or `.exit`. An error does not end the shell, so the exit status is 0.
pub(crate) fn run(mut shell: Shell) -> Result<(), Stop> {
    // The prompt goes to the terminal, even if standard output is a file.
    let config = Config::builder()
        .behavior(Behavior::PreferTerm)
        .completion_type(CompletionType::List)
        .auto_add_history(false)
        .max_history_size(HISTORY_LENGTH)
        .map_err(terminal)?
        // As in other shells, a line that begins with a blank is not remembered.
        .history_ignore_space(true)
        .build();
    let mut editor = Editor::with_config(config).map_err(terminal)?;
    editor.set_helper(Some(Completion::new(shell.pool.clone())));
    let history = history_path();
    if let Some(path) = &history {
        // A file that cannot be read counts as empty.
        let _ = editor.load_history(path);
    }
    let installed = shell.interrupt.install();
    installed.map_err(|error| terminal(error.into()))?;
    shell.error_prefix = "error";
    shell.is_terminal = true;
    if io::stdout().is_terminal() {
        *shell.output.pager() = pager_command();
    }
    note(&format!(
        "{}; type help to list the commands, exit or Ctrl-D to quit",
        shell.config
    ));
    let mut input = Input::new(shell.database());
    loop {
        let is_expanded = match editor.readline(prompt(&shell, &input)) {
            Ok(line) => {
                if !input.rest().is_empty() && ends_shell(&line) {
                    note(
                        "the previous statement is incomplete: finish it with ; or discard it with Ctrl-C before you exit",
                    );
                    continue;
                }
                input.push_line(&line)
            }
            Err(ReadlineError::Interrupted) => {
                input.clear();
                continue;
            }
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(terminal(error)),
        };
        // A leading blank is kept, because it has a meaning for the history.
        let entry = input.rest_with_blanks().trim_start_matches(['\n', ';']);
        let mut entry = entry.trim_end().to_owned();
        let format = shell.output.format;
        if is_expanded {
            entry = format!("{}\\gx", entry.trim_end_matches(';'));
            shell.output.format = Format::Expanded;
        }
        run_pieces(
            &mut shell,
            &mut input,
            &mut || match editor.readline(">> ") {
                Ok(line) => Ok(Some(line + "\n")),
                Err(ReadlineError::Eof) => Ok(Some("\\.\n".into())),
                Err(_) => Err(super::fault::Fault::Cancelled(quorate::Outcome::NotSent)),
            },
        )?;
        if is_expanded {
            shell.output.format = format;
        }
        if (shell.has_ended || input.rest().is_empty()) && !entry.is_empty() {
            remember(&mut editor, history.as_deref(), &entry);
        }
        if shell.has_ended {
            break;
        }
        if std::mem::take(&mut shell.may_have_new_schema)
            && let Some(completion) = editor.helper()
        {
            completion.forget();
        }
    }
    shell.close();
    Ok(())
}

/// Reports whether a line is meant to end the shell. In the middle of a statement, it would be a part of that.
fn ends_shell(line: &str) -> bool {
    let line = line.trim();
    is_word(line) || matches!(line, ".exit" | ".quit" | "\\q")
}

/// Runs all complete statements and commands.
fn run_pieces(
    shell: &mut Shell,
    input: &mut Input,
    more: super::script::More<'_>,
) -> Result<(), Stop> {
    while !shell.has_ended
        && let Some((piece, _)) = input.next()
    {
        match piece.run(shell, "error", input, more) {
            Ok(()) => {}
            Err(fault) if fault.is_broken_pipe() => return Err(Stop::Reported),
            // The rest of the line was meant to run only after a success.
            Err(_) => input.clear(),
        }
    }
    Ok(())
}

/// Returns the prompt: `>` for a new statement, `*>` for one in a transaction, and `...>` for the rest of one.
fn prompt(shell: &Shell, input: &Input) -> &'static str {
    let is_dqlite = shell.database() == Database::Dqlite;
    match (input.rest().is_empty(), shell.in_transaction()) {
        (true, false) if is_dqlite => "dqlite> ",
        (true, true) if is_dqlite => "dqlite*> ",
        (true, false) => "sql> ",
        (true, true) => "sql*> ",
        (false, _) => "   ...> ",
    }
}

fn terminal(error: ReadlineError) -> Stop {
    Stop::cannot(ErrorKind::Internal, "read from the terminal")(error)
}

struct Completion {
    pool: Pool,
    files: FilenameCompleter,
    /// Loaded when they are first needed.
    columns: RefCell<Option<Vec<Column>>>,
}

impl Completion {
    fn new(pool: Pool) -> Completion {
        Completion {
            pool,
            files: FilenameCompleter::new(),
            columns: RefCell::default(),
        }
    }

    /// Discards the tables and columns, so that they are read again when needed.
    fn forget(&self) {
        self.columns.take();
    }

    fn load(&self) {
        let mut columns = self.columns.borrow_mut();
        if columns.is_none() {
            let pool = self.pool.within(TABLES_TIMEOUT);
            // After an error, keywords are still completed.
            *columns = catalog::read_columns(Server::of(&pool), "", &mut |sql, params| {
                catalog::texts(pool.query(sql, params)?)
            })
            .ok();
        }
    }

    /// Returns the completions of a word that begins with `prefix`, after the text `before`.
    fn candidates(&self, before: &str, prefix: &str) -> Vec<String> {
        if before.trim().is_empty() && prefix.starts_with(['.', '\\']) {
            return starting(prefix, commands::names());
        }
        self.load();
        let columns = self.columns.borrow();
        let columns = columns.as_deref().unwrap_or_default();
        let mut tables: Vec<_> = columns.iter().map(|column| column.table.clone()).collect();
        tables.dedup();
        let last = before.split_whitespace().last().unwrap_or_default();
        let wants_table = ["from", "join", "into", "update", "table"]
            .iter()
            .any(|word| last.eq_ignore_ascii_case(word));
        if wants_table || before.trim_start().starts_with(['.', '\\']) {
            return starting(prefix, tables);
        }
        let server = Server::of(&self.pool);
        if let Some((table, _)) = prefix.rsplit_once('.') {
            let of_table = columns
                .iter()
                .filter(|column| column.table.eq_ignore_ascii_case(table))
                .map(|column| format!("{table}.{}", as_typed(server, &column.name)));
            return starting(prefix, of_table.chain(tables));
        }
        let is_capital = prefix.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        let keywords = catalog::keywords().map(|word| match is_capital {
            true => word.to_ascii_uppercase(),
            false => word.to_owned(),
        });
        let names = columns.iter().map(|column| as_typed(server, &column.name));
        let names = names.chain(tables);
        match prefix.starts_with('"') {
            true => starting(prefix, names),
            false => starting(prefix, names.chain(keywords)),
        }
    }
}

/// Returns the words that begin with `prefix`, in either case and with or without a quote, each once. Leaves out
/// those with control characters, which the editor would send to the terminal.
fn starting(prefix: &str, all: impl IntoIterator<Item = String>) -> Vec<String> {
    let prefix = prefix.trim_start_matches('"');
    let is_match = |word: &String| {
        let start = word.trim_start_matches('"').get(..prefix.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(prefix)) && !word.contains(is_special)
    };
    let mut found: Vec<_> = all.into_iter().filter(is_match).collect();
    found.sort();
    found.dedup();
    found
}

/// Returns where the word before the cursor begins. A name in quotes may have blanks.
fn word_start(line: &str) -> usize {
    if line.matches('"').count() % 2 == 1 {
        return line.rfind('"').unwrap_or(0);
    }
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.' | '\\' | '?');
    line.trim_end_matches(is_part).len()
}

impl Completer for Completion {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let line = &line[..cursor];
        let mut words = line.split_whitespace();
        let is_file = words.next().is_some_and(|word| WITH_FILE.contains(&word))
            && words.count() == usize::from(!line.ends_with(char::is_whitespace));
        if is_file {
            // The file completer does not know `~`.
            let home = line.rfind(" ~/").and_then(|at| {
                let path = in_home(&line[at + 1..])?;
                Some(format!("{} {path}", &line[..at]))
            });
            let line = home.as_deref().unwrap_or(line);
            return self.files.complete(line, line.len(), context);
        }
        let start = word_start(line);
        let found = self.candidates(&line[..start], &line[start..]);
        let pair = |word: String| Pair {
            display: word.clone(),
            replacement: word,
        };
        Ok((start, found.into_iter().map(pair).collect()))
    }
}

impl Helper for Completion {}
impl Highlighter for Completion {}
impl Validator for Completion {}
impl Hinter for Completion {
    type Hint = String;
}

/// Returns the path of the history file: that in `QUORATE_HISTORY`, where an empty value disables the history, or
/// `quorate/history` in the directory for the state of programs
/// (https://specifications.freedesktop.org/basedir-spec/latest/).
fn history_path() -> Option<PathBuf> {
    if let Some(path) = env::var_os("QUORATE_HISTORY") {
        return Some(PathBuf::from(path)).filter(|path| !path.as_os_str().is_empty());
    }
    let absolute = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state =
        absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("quorate/history"))
}

/// Adds an entry to the history, unless it may contain a password. In the file, keeps entries that other shells have
/// added meanwhile.
fn remember(editor: &mut Editor<Completion, FileHistory>, path: Option<&Path>, entry: &str) {
    if may_hold_secret(entry) || !editor.add_history_entry(entry).unwrap_or(false) {
        return;
    }
    let Some(path) = path else { return };
    if let Some(folder) = path.parent() {
        let _ = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    }
    // Errors are ignored: the shell works without the file, and a message after each statement would not help.
    let _ = editor.append_history(path);
}

/// Reports whether a line may contain a password: that of a user being created or changed, or of a connection string.
fn may_hold_secret(line: &str) -> bool {
    let line = line.to_lowercase();
    let words = [
        "password",
        "passwd",
        "identified by",
        "secret",
        "token",
        "pgp_sym_",
        "crypt(",
    ];
    let has_login = line.split("://").skip(1).any(|rest| {
        rest.split(['/', ' '])
            .next()
            .is_some_and(|host| host.contains('@'))
    });
    has_login || words.iter().any(|word| line.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::catalog::Source;

    #[test]
    fn a_word_is_completed_according_to_its_context() {
        let pool = Pool::open("dqlite://127.0.0.1:1/app").unwrap();
        let completion = Completion::new(pool);
        let column = |table: &str, name: &str| Column {
            table_in_sql: table.into(),
            table: table.into(),
            name: name.into(),
            kind: String::new(),
            is_nullable: true,
            default: None,
            is_in_key: false,
            base: String::new(),
            source: Source::Statement,
        };
        let columns = vec![
            column("item", "id"),
            column("item", "in stock"),
            column("other", "idle"),
        ];
        completion.columns.replace(Some(columns));
        for (before, prefix, expected) in [
            ("select * from ", "i", &["item"][..]),
            ("select ", "id", &["id", "idle"]),
            ("select ", "\"in", &["\"in stock\""]),
            (
                "select ",
                "IN",
                &[
                    "\"in stock\"",
                    "IN",
                    "INDEX",
                    "INNER",
                    "INSERT",
                    "INTERSECT",
                    "INTO",
                ],
            ),
            ("select ", "item.", &["item.\"in stock\"", "item.id"]),
            ("", ".ta", &[".tables"]),
            ("", "\\d", &["\\d", "\\dt"]),
            (".schema ", "o", &["other"]),
            ("select ", "ю", &[]),
        ] {
            assert_eq!(
                completion.candidates(before, prefix),
                expected,
                "{before}{prefix}"
            );
        }
        assert_eq!(word_start("select a.b"), 7);
        assert_eq!(word_start("select \"a b"), 7);
        assert_eq!(word_start("select \"a b\", c"), 14);
        assert_eq!(word_start("select "), 7);
        assert_eq!(word_start("\\d"), 0);
    }

    #[test]
    fn lines_with_passwords_are_recognised() {
        for line in [
            "ALTER USER app\nPASSWORD 'T0psecret'",
            "create user app with password 'T0psecret' using md5",
            "select dblink('postgres://app:T0psecret@h/db', 'select 1')",
        ] {
            assert!(may_hold_secret(line), "{line}");
        }
        for line in [
            "select 'a@b.example'",
            "select 'https://example.org/a@b'",
            ".tables",
        ] {
            assert!(!may_hold_secret(line), "{line}");
        }
    }
}
