//! The commands of `docs/cluster.md` and `docs/operations.md`, in their order.

use std::collections::HashMap;
use std::fs::{self, File};
use std::process::{Child, Command, Stdio};

use crate::common::cluster::{DEADLINE, spawn};
use crate::common::shell::end;
use crate::common::{TempDir, loopback, wait_for};

/// A node that is killed when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn the_commands_for_operators_work() {
    let pages = concat!(
        include_str!("../../docs/cluster.md"),
        include_str!("../../docs/backups.md"),
        include_str!("../../docs/operations.md")
    );
    let page = pages.replace("127.0.0.1", &loopback());
    let blocks = page.split("```sh\n").skip(1);
    let lines = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
    let directory = TempDir::new();
    let shell = |line: &str| {
        let mut command = Command::new("sh");
        let line = match line.strip_prefix("quorate ") {
            Some(arguments) => format!("exec \"$0\" {arguments}"),
            None => line.to_owned(),
        };
        command.args(["-c", &line, env!("CARGO_BIN_EXE_quorate")]);
        command.current_dir(directory.path()).stdin(Stdio::null());
        command
    };
    let mut nodes = HashMap::new();
    let mut last = String::new();
    for line in lines {
        println!("{line}");
        if let Some(number) = line.strip_prefix("# stop node ") {
            drop(nodes.remove(number).unwrap());
        } else if line.starts_with("quorate node ") {
            let (out, err) = (directory.path().join("out"), directory.path().join("err"));
            let mut command = shell(&format!("{line} --die-with-parent"));
            let _ = fs::remove_file(&err);
            command
                .stdout(File::create(&out).unwrap())
                .stderr(File::create(&err).unwrap());
            let mut node = Running(spawn(command));
            wait_for(line, DEADLINE, || {
                let ended = node.0.try_wait().unwrap();
                assert!(ended.is_none(), "{:?}", fs::read_to_string(&err));
                fs::read_to_string(&out)
                    .unwrap()
                    .starts_with("ready ")
                    .then_some(())
            });
            let told = fs::read_to_string(&err).unwrap();
            let is_open = told
                .lines()
                .next()
                .is_some_and(|first| first.contains("open without TLS"));
            assert_eq!(is_open, !line.contains("--cert"), "{told}");
            let number = line.split("--dir data").nth(1).unwrap()[..1].to_owned();
            nodes.insert(number, node);
        } else {
            // On a busy machine, a command may meet an election, or a change of roles.
            let mut is_repeated = false;
            last = wait_for(line, DEADLINE, || {
                let ended = end(&mut shell(line));
                println!("{}{}", ended.out, ended.err);
                let was_applied = ["has no node", "is not empty"]
                    .iter()
                    .any(|text| ended.err.contains(text));
                let is_done = ended.status.success() || is_repeated && was_applied;
                is_repeated = true;
                is_done.then_some(ended.out)
            });
            if line.ends_with(".cluster") {
                let mut words = last.split_whitespace();
                assert!(
                    !words.any(|word| word.parse::<i64>().is_ok_and(|id| id < 0)),
                    "{last}"
                );
            }
        }
    }
    assert!(last.contains("apple"), "{last}");
    let info = fs::read_to_string(directory.path().join("data1/info.yaml")).unwrap();
    assert!(info.contains("@quorate-"), "{info}");
}
