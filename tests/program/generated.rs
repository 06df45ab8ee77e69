//! The manual page and the completions that `quorate --generate`
//! writes, in the programs that read them.

use std::io::Write;
use std::process::{Command, Stdio};

const COMMANDS: [&str; 12] = [
    "backup",
    "certificates",
    "check",
    "convert-times",
    "demo",
    "dump",
    "node",
    "recover",
    "restore",
    "salvage",
    "sql",
    "top",
];

fn quorate(arguments: &[&str]) -> String {
    let program = env!("CARGO_BIN_EXE_quorate");
    output(Command::new(program).args(arguments), "")
}

/// Runs a program on a text and returns its output. The program must succeed.
fn output(command: &mut Command, input: &str) -> String {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?}: {error}; run `make install-deps`"));
    let mut stdin = child.stdin.take().expect("it is piped");
    // If a program does not read its input, its status shows it.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let done = child.wait_with_output().expect("it runs");
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && errors.is_empty(), "{errors}");
    String::from_utf8_lossy(&done.stdout).into_owned()
}

#[test]
fn the_manual_page_has_each_option_of_the_help() {
    let page = quorate(&["--generate", "man"]);
    let plain = page.replace("\\-", "-");
    let fonts = ["\\fB", "\\fI", "\\fR"];
    let plain = fonts
        .iter()
        .fold(plain, |text, font| text.replace(font, ""));
    for command in COMMANDS {
        let section = format!(".SH \"QUORATE {}\"\n", command.to_uppercase());
        let (_, section) = plain.split_once(&section).expect(command);
        let section = section.split(".SH").next().unwrap_or_default();
        let help = quorate(&[command, "--help"]);
        let options = help
            .lines()
            .map(str::trim)
            .filter(|line| line.starts_with("--") || line.contains(", --"));
        for option in options.filter_map(|line| line.split("  ").next()) {
            assert!(section.contains(&format!(".TP\n{option}")), "{option}");
        }
    }
    // groff succeeds on any input, so its warnings are what counts.
    output(
        Command::new("groff").args(["-man", "-Tutf8", "-ww", "-z"]),
        &page,
    );
}

#[test]
fn bash_completes_commands_options_and_their_values() {
    let script = quorate(&["--generate", "bash"]);
    let completed = |words: &str| {
        let asked = format!(
            "{script}\nCOMP_WORDS=(quorate {words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             _quorate quorate \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[*]}}\""
        );
        output(Command::new("bash").args(["--norc", "-s"]), &asked)
    };
    for (words, expected) in [
        (
            "''",
            "-h -V --generate --help --version backup certificates check convert-times demo dump node recover restore salvage sql top help",
        ),
        ("res", "restore"),
        ("sql --f", "--file --format"),
        ("sql --format ''", "expanded table csv json list"),
        ("node --auto-recovery t", "true"),
        // No completions of ours, so that bash offers files.
        ("restore back", ""),
    ] {
        assert_eq!(completed(words).trim(), expected, "{words}");
    }
}

#[test]
fn fish_and_zsh_accept_their_completions() {
    let script = quorate(&["--generate", "fish"]);
    let asked = format!("{script}\ncomplete -C 'quorate sql --for'");
    let told = output(Command::new("fish").arg("--no-config"), &asked);
    assert!(told.starts_with("--format\tOutput format"), "{told}");
    output(
        Command::new("zsh").args(["-f", "-n"]),
        &quorate(&["--generate", "zsh"]),
    );
}

#[test]
fn help_describes_a_command() {
    assert_eq!(quorate(&["help", "sql"]), quorate(&["sql", "--help"]));
    assert_eq!(quorate(&["help"]), quorate(&["--help"]));
}
