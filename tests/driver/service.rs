//! The example `service`, as its own process.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::common::cluster::{Cluster, spawn};

struct Instance(Child);

impl Instance {
    fn start(url: &str) -> Instance {
        let cli = Path::new(env!("CARGO_BIN_EXE_quorate"));
        let program = cli.with_file_name("examples").join("service");
        assert!(
            program.exists(),
            "run cargo build --all-features --examples"
        );
        let mut command = Command::new(program);
        command.args([url, "127.0.0.1:0"]).stdout(Stdio::piped());
        Instance(spawn(command))
    }

    /// Returns how many migrations it has applied, and its address.
    fn ready(&mut self) -> (u32, String) {
        let mut lines = BufReader::new(self.0.stdout.as_mut().unwrap()).lines();
        let mut word = |index| {
            lines
                .next()
                .unwrap()
                .unwrap()
                .split(' ')
                .nth(index)
                .unwrap()
                .to_owned()
        };
        (word(1).parse().unwrap(), word(2))
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn send(address: &str, request: &str, body: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    let text = format!(
        "{request} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

fn response(mut stream: TcpStream) -> (u16, Value) {
    let mut text = String::new();
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    stream.read_to_string(&mut text).unwrap();
    let (_, body) = text.split_once("\r\n\r\n").unwrap();
    (
        text[9..12].parse().unwrap(),
        serde_json::from_str(body).unwrap(),
    )
}

/// A request waits at `reader` until `writer` has added the note `id`.
fn check_note(reader: &str, writer: &str, id: i64) {
    let waiting = send(reader, &format!("GET /notes?after={}", id - 1), "");
    waiting
        .set_read_timeout(Some(Duration::from_millis(200)))
        .unwrap();
    assert!(waiting.peek(&mut [0]).is_err(), "it has not waited");
    let added = send(
        writer,
        "POST /notes",
        r#"{"text": "pears", "tags": ["shop"]}"#,
    );
    assert_eq!(response(added), (201, json!(id)));
    let note = json!({"id": id, "text": "pears", "tags": ["shop"]});
    assert_eq!(response(waiting), (200, json!([note])));
    assert_eq!(
        response(send(reader, &format!("GET /notes/{id}"), "")),
        (200, note)
    );
}

#[test]
fn it_runs_embedded() {
    let directory = tempfile::tempdir().unwrap();
    let url = format!(
        "dqlite://{}/notes/main?node_process=caller",
        directory.path().display()
    );
    for (id, migrations) in [(1, 2), (2, 0)] {
        let mut instance = Instance::start(&url);
        let (applied, address) = instance.ready();
        assert_eq!(applied, migrations);
        check_note(&address, &address, id);
        assert_eq!(response(send(&address, "GET /notes/9", "")).0, 404);
        assert_eq!(response(send(&address, "POST /notes", "{}")).0, 400);
    }
}

#[test]
fn three_instances_run_on_three_nodes_and_outlive_the_leader() {
    let mut cluster = Cluster::start(3);
    let url = format!("dqlite://{}/notes", cluster.addresses().join(","));
    let mut instances = [(); 3].map(|()| Instance::start(&url));
    let (applied, addresses): (Vec<_>, Vec<_>) = instances.iter_mut().map(Instance::ready).unzip();
    assert_eq!(applied.iter().sum::<u32>(), 2);
    check_note(&addresses[0], &addresses[1], 1);
    cluster.kill(cluster.leader());
    // After a read, the instance knows the new leader.
    assert_eq!(response(send(&addresses[2], "GET /notes/1", "")).0, 200);
    check_note(&addresses[1], &addresses[2], 2);
}
