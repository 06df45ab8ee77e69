//! The commands of the shell. They begin with a dot, as in SQLite's shell, or with a backslash, as in psql.

use std::fmt::Write;
use std::time::Duration;

use quorate::{Database, ValueRef};

use super::fault::Fault;
use super::output::Format;
use super::shell::Shell;
use super::{administration, catalog, export, import, script, watch};
use crate::common::suggestion;

struct Command {
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell, &[&str]) -> Result<(), Fault>,
}

macro_rules! command {
    ($name:literal $arguments:literal $help:literal $run:expr) => {
        Command {
            name: $name,
            arguments: $arguments,
            help: $help,
            run: $run,
        }
    };
}

/// An argument in brackets is optional. A NODE is an id or an address.
const COMMANDS: &[Command] = &[
    command!("add" "ID ADDRESS" "add a node as a spare (dqlite)" administration::add),
    command!("assign" "NODE ROLE" "make a node a voter, stand-by or spare (dqlite)" administration::assign),
    command!("cluster" "" "list the nodes, or Picodata's instances" administration::cluster),
    command!("columns" "[TABLE]" "list the columns of TABLE; without TABLE, list the tables" catalog::columns),
    command!("databases" "" "list the databases of the server" catalog::databases),
    command!("describe" "NODE" "show a node's failure domain and weight (dqlite)" administration::describe),
    command!("dump" "FILE [NODE]" "copy the database to FILE and FILE-wal, from the leader or NODE (dqlite)" administration::dump),
    command!("exit" "" "quit the shell" exit),
    command!("expanded" "[on|off]" "turn expanded output (one line per value) on or off" expanded),
    command!("export" "FILE TABLE" "write a table, or the result of a \"QUERY\", to a new CSV file" export::run),
    command!("format" "[FORMAT]" "show or set the format: table, expanded, csv, json, list" format),
    command!("header" "on|off" "turn column names on or off" header),
    command!("help" "" "show this list" help),
    command!("import" "FILE TABLE" "import a CSV file into a table (up to 64 MiB per row)" import::run),
    command!("kill" "SESSION" "end a session, and roll back its transaction (dqlite)" administration::kill),
    command!("leader" "" "show the leader's address" administration::leader),
    command!("pager" "[on|off]" "show long results in $PAGER (default less)" pager),
    command!("read" "FILE" "run the statements and commands in a file" script::read),
    command!("remove" "NODE" "remove a node from the cluster (dqlite)" administration::remove),
    command!("schema" "[TABLE]" "show the statements that create a table, or all tables" catalog::schema),
    command!("sessions" "" "list the sessions of all databases, and their locks (dqlite)" administration::sessions),
    command!("stats" "" "show connection pool statistics" stats),
    command!("tables" "" "list the tables" catalog::tables),
    command!("timeout" "[TIME]" "show or set the statement timeout, such as 500ms or 5s; 0 for none" timeout),
    command!("timer" "[on|off]" "show how long each statement takes" timer),
    command!("transfer" "[NODE]" "transfer the leadership to NODE, or to any voter (dqlite)" administration::transfer),
    command!("watch" "QUERY" "show the rows of a query whenever they change, until Ctrl-C (dqlite)" watch::run),
    command!("weight" "NODE NUMBER" "set the weight of a node (dqlite)" administration::weight),
];

/// Other names that users may know, with the prefix that other shells use.
const ALIASES: [(&str, &str); 14] = [
    (".headers", "header"),
    (".mode", "format"),
    (".quit", "exit"),
    ("\\?", "help"),
    ("\\d", "columns"),
    ("\\dt", "tables"),
    ("\\i", "read"),
    ("\\l", "databases"),
    ("\\q", "exit"),
    ("\\timing", "timer"),
    ("\\x", "expanded"),
    // Words without a prefix, alone on a line.
    ("exit", "exit"),
    ("help", "help"),
    ("quit", "exit"),
];

/// Commands of other shells that this one does not have, with advice.
const ELSEWHERE: [(&str, &str); 5] = [
    (
        ".output .once \\o \\copy",
        "use .export FILE \"QUERY\" to write a CSV file, and .import FILE TABLE to read one",
    ),
    (
        ".indexes .indices \\di",
        "use .schema [TABLE], which includes the indexes",
    ),
    (".separator", ".import detects the separator"),
    (".backup .save", "use .dump FILE to copy a dqlite database"),
    (
        ".open \\c \\connect",
        "quit the shell, and start quorate sql with another connection string",
    ),
];

/// Commands that pg_dump writes around its statements. They tell psql to run no other commands between them.
const IGNORED: [&str; 2] = ["\\restrict", "\\unrestrict"];

/// Returns the names of all commands, with their prefixes.
pub(super) fn names() -> impl Iterator<Item = String> {
    let own = COMMANDS.iter().map(|command| format!(".{}", command.name));
    own.chain(ALIASES.iter().map(|(alias, _)| (*alias).to_owned()))
}

/// Runs a command. `line` begins with the command's prefix.
pub(super) fn run(shell: &mut Shell, line: &str) -> Result<(), Fault> {
    let (given, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let given = given.to_ascii_lowercase();
    if IGNORED.contains(&&*given) {
        return Ok(());
    }
    let (command, rest) = (find(&given)?, rest.trim());
    // The quotes of SQL stay, unless the whole query is in quotes.
    let words = match command.arguments == "QUERY" && rest.starts_with(char::is_alphabetic) {
        true => vec![rest.to_owned()],
        false => shell_words::split(rest)
            .map_err(|_| Fault::Command("unterminated quoted string".into()))?,
    };
    let mut words: Vec<_> = words.iter().map(String::as_str).collect();
    let most = command.arguments.split_whitespace();
    let least = most.clone().filter(|word| !word.starts_with('['));
    if words.len() < least.count() || words.len() > most.count() {
        return Err(usage(command));
    }
    let file = words.first().copied().and_then(in_home);
    if let Some(file) = file
        .as_deref()
        .filter(|_| command.arguments.starts_with("FILE"))
    {
        words[0] = file;
    }
    (command.run)(shell, &words)
}

/// Returns the path that a path beginning with `~/` stands for.
pub(super) fn in_home(path: &str) -> Option<String> {
    let rest = path.strip_prefix("~/")?;
    let home = std::env::var("HOME").ok()?;
    Some(format!("{}/{rest}", home.trim_end_matches('/')))
}

fn find(given: &str) -> Result<&'static Command, Fault> {
    // In psql, a plus after the name shows more.
    let plain = given.trim_end_matches('+');
    let alias = ALIASES.iter().find(|(alias, _)| *alias == plain);
    let name = alias.map_or(plain.strip_prefix('.'), |(_, name)| Some(*name));
    if let Some(command) = COMMANDS.iter().find(|command| Some(command.name) == name) {
        return Ok(command);
    }
    let mut elsewhere = ELSEWHERE.iter();
    if let Some((_, advice)) =
        elsewhere.find(|(names, _)| names.split(' ').any(|name| name == plain))
    {
        return Err(Fault::Command(format!("unknown command {given}; {advice}")));
    }
    let names: Vec<_> = names().filter(|name| name.starts_with('.')).collect();
    let near = match given.starts_with('\\') {
        // These names are too short for a useful suggestion.
        true => String::new(),
        false => suggestion(given, &names),
    };
    let near = match near.as_str() {
        "" => "; .help lists the commands",
        near => near,
    };
    Err(Fault::Command(format!("unknown command {given}{near}")))
}

fn usage(command: &Command) -> Fault {
    let usage = format!("usage: .{} {}", command.name, command.arguments);
    Fault::Command(usage.trim_end().to_owned())
}

fn help(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    let mut text = String::new();
    for command in COMMANDS {
        let usage = format!(".{} {}", command.name, command.arguments);
        let psql = ALIASES
            .iter()
            .find(|(alias, name)| alias.starts_with('\\') && *name == command.name)
            .map_or("", |(alias, _)| alias);
        // Writing to a string never fails.
        let _ = writeln!(text, "{usage:<20} {psql:<8} {}", command.help);
    }
    text.push_str(
        "\nNODE is an id or an address. Quote arguments that contain spaces. Everything else is SQL and ends with a \
         semicolon.\n",
    );
    shell.output.text(&text)?;
    Ok(())
}

fn exit(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    shell.has_ended = true;
    Ok(())
}

fn format(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    match words.first() {
        Some(word) => {
            let parsed: Result<Format, String> = word.parse();
            shell.output.format = parsed
                .map_err(|error| Fault::Command(format!("unknown format {word:?}: {error}")))?;
        }
        None => {
            let text = format!("{}\n", shell.output.format);
            shell.output.text(&text)?;
        }
    }
    Ok(())
}

/// Parses `on` or `off`. Without an argument, returns the opposite of `now`.
fn switch(word: Option<&&str>, now: bool) -> Result<bool, Fault> {
    match word {
        Some(&"on") => Ok(true),
        Some(&"off") => Ok(false),
        Some(other) => Err(Fault::Command(format!("expected on or off, not {other:?}"))),
        None => Ok(!now),
    }
}

fn header(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    shell.output.header = switch(words.first(), shell.output.header)?;
    Ok(())
}

fn expanded(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let is_expanded = switch(words.first(), shell.output.format == Format::Expanded)?;
    shell.output.format = match is_expanded {
        true => Format::Expanded,
        false => Format::Table,
    };
    shell.note(&format!("the format is now {}", shell.output.format));
    Ok(())
}

fn pager(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let is_on = switch(words.first(), !shell.output.pager().is_empty())?;
    *shell.output.pager() = match is_on {
        true => pager_command(),
        false => Vec::new(),
    };
    shell.note(match is_on {
        true => "long results are now shown in the pager",
        false => "long results are now written directly",
    });
    Ok(())
}

/// Returns the pager's command as words: that of `PAGER`, or `less`.
pub(super) fn pager_command() -> Vec<String> {
    let named = std::env::var("PAGER").ok();
    let words = named.and_then(|text| shell_words::split(&text).ok());
    words
        .filter(|words| !words.is_empty())
        .unwrap_or_else(|| vec!["less".into()])
}

fn timer(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    shell.is_timed = switch(words.first(), shell.is_timed)?;
    Ok(())
}

fn timeout(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    match words.first() {
        Some(text) => shell.set_timeout(text)?,
        None => {
            let text = shell.timeout().map_or("none".into(), seconds);
            shell.output.text(&format!("{text}\n"))?;
        }
    }
    Ok(())
}

fn seconds(time: Duration) -> String {
    format!("{time:?}")
}

fn stats(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    let stats = shell.pool.stats();
    let number = |number: u64| number.to_string();
    let age = stats.topology_age.map_or("never".into(), seconds);
    let mut rows = vec![
        ("connections", number(stats.connections.into())),
        ("idle", number(stats.idle.into())),
        ("in_use", number(stats.in_use.into())),
        ("acquires", number(stats.acquires)),
        ("waits", number(stats.waits)),
        ("wait_time", seconds(stats.wait_time)),
        ("connects", number(stats.connects)),
        ("connect_failures", number(stats.connect_failures)),
        ("failures", number(stats.failures)),
        ("leader_changes", number(stats.leader_changes)),
        ("refreshes", number(stats.refreshes)),
        ("refresh_failures", number(stats.refresh_failures)),
        ("topology_age", age),
        ("topology_failing", stats.topology_failing.to_string()),
    ];
    if shell.database() == Database::Picodata {
        rows.push(("instances", number(stats.instances.into())));
        rows.push(("usable_instances", number(stats.usable_instances.into())));
    } else {
        rows.push(("groups", number(stats.groups)));
        rows.push(("grouped_writes", number(stats.grouped_writes)));
        rows.push(("largest_group", number(stats.largest_group)));
    }
    let rows = rows.iter();
    let rows = rows.map(|(name, value)| [ValueRef::Text(name), ValueRef::Text(value)]);
    shell.output.write(&["name", "value"], rows)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_sorted_and_aliases_lead_to_them() {
        assert!(COMMANDS.is_sorted_by_key(|command| command.name));
        for (alias, name) in ALIASES {
            assert_eq!(find(alias).unwrap().name, name);
        }
        assert_eq!(find("\\dt+").unwrap().name, "tables");
        let error = |given| find(given).map(drop).unwrap_err().to_string();
        assert_eq!(
            error(".tabels"),
            "unknown command .tabels; did you mean .tables?"
        );
        assert!(error("\\copy").contains(".import FILE TABLE"));
        assert_eq!(
            error("\\watch"),
            "unknown command \\watch; .help lists the commands"
        );
    }
}
