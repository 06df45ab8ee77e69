//! A program whose effective user or group is not its real one.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

use crate::common::{TempDir, not_run, program_path};

const NOBODY: u32 = 65534;

#[test]
fn the_effective_user_and_group_decide() {
    if !rustix::process::geteuid().is_root() {
        return not_run("only root can start a program as two users");
    }
    // Other users may not be able to reach the build.
    let top = TempDir::new();
    let (built, program) = (program_path(), top.path().join("quorate"));
    fs::copy(&built, &program).unwrap();
    fs::set_permissions(top.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let as_user = "--ruid=4321 --euid=65534 --regid=4321";
    let as_group = "--reuid=4321 --rgid=4321 --egid=65534";
    for (name, ids, owner, works) in [
        ("user", as_user, (NOBODY, 0), true),
        ("group", as_group, (0, NOBODY), true),
        ("real", as_user, (4321, 0), false),
    ] {
        let data = top.path().join(name);
        fs::create_dir(&data).unwrap();
        chown(&data, Some(owner.0), Some(owner.1)).unwrap();
        fs::set_permissions(&data, fs::Permissions::from_mode(0o770)).unwrap();
        for sql in ["CREATE TABLE t AS SELECT 7", "SELECT * FROM t"] {
            let output = Command::new("setpriv")
                .args(ids.split(' '))
                .arg("--clear-groups")
                .arg(&program)
                .args(["sql", &format!("dqlite://{}/app", data.display()), sql])
                .output()
                .unwrap();
            let error = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.success(), works, "{name}: {error}");
            assert!(works || error.contains("Permission denied"), "{error}");
        }
    }
}
