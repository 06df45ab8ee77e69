//! `quorate --generate`: makes the manual page and the shell completions from the definition of the command line.

use std::io::{self, Write};

use clap::{Command, ValueEnum};
use clap_complete::Shell;
use clap_mangen::Man;
use quorate::ErrorKind;

use crate::common::Stop;

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Kind {
    Man,
    Bash,
    Zsh,
    Fish,
}

/// Returns the output of `--generate KIND`.
pub(crate) fn run(kind: Kind, mut program: Command) -> Stop {
    let mut text = Vec::new();
    let mut complete = |shell| clap_complete::generate(shell, &mut program, "quorate", &mut text);
    match kind {
        Kind::Bash => complete(Shell::Bash),
        Kind::Zsh => complete(Shell::Zsh),
        Kind::Fish => complete(Shell::Fish),
        Kind::Man => {
            if let Err(error) = manual(program, &mut text) {
                return Stop::cannot(ErrorKind::Internal, "make the manual page")(error);
            }
        }
    }
    Stop::Text(String::from_utf8_lossy(&text).into_owned())
}

/// Writes quorate(1): one page, with a section for each command.
fn manual(program: Command, page: &mut Vec<u8>) -> io::Result<()> {
    let mut program = program.disable_help_subcommand(true);
    program.build();
    // roff leaves out an empty argument, which would move the version to the place of the date.
    let man = Man::new(program.clone())
        .title("QUORATE")
        .date("\"\"")
        .manual("User Commands");
    man.render_title(page)?;
    // Without hyphenation and justification, options and examples stay as they are typed.
    writeln!(page, ".nh\n.ad l")?;
    man.render_name_section(page)?;
    man.render_synopsis_section(page)?;
    man.render_options_section(page)?;
    let mut notes = Vec::new();
    man.render_extra_section(&mut notes)?;
    page.extend(as_subsections(&notes).bytes());
    for command in program.get_subcommands() {
        let description = command.get_before_help().cloned().unwrap_or_default();
        let man = Man::new(command.clone().long_about(description));
        let mut sections = Vec::new();
        man.render_synopsis_section(&mut sections)?;
        man.render_description_section(&mut sections)?;
        man.render_options_section(&mut sections)?;
        man.render_extra_section(&mut sections)?;
        writeln!(
            page,
            ".SH \"QUORATE {}\"",
            command.get_name().to_uppercase()
        )?;
        page.extend(as_subsections(&sections).bytes());
    }
    Ok(())
}

/// Lowers the headings of sections by one level. The text after the options needs no heading.
fn as_subsections(sections: &[u8]) -> String {
    let sections = String::from_utf8_lossy(sections);
    sections
        .replace("\n.SH EXTRA\n", "\n.PP\n")
        .replace("\n.SH ", "\n.SS ")
}
