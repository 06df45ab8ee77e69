//! Passwords that change while a pool lives.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::{TempDir, loopback};
use quorate::{Config, ErrorKind, Pool};

fn start() -> PostgresCluster {
    let options = PostgresOptions::new().user("blue", "one", Auth::Scram);
    PostgresCluster::start(&options.user("green", "two", Auth::Scram))
}

#[test]
fn open_connections_outlive_a_refused_password() {
    let cluster = start();
    let pool = Pool::open(&format!(
        "postgres://blue:one@{}/postgres",
        cluster.address()
    ))
    .unwrap();
    let held = pool.acquire().unwrap();
    cluster.sql("ALTER ROLE blue PASSWORD 'changed'");
    for _ in 0..2 {
        let error = pool.exec("SELECT 1", ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Authentication, "{error}");
    }
    drop(held);
    pool.exec("SELECT 1", ()).unwrap();
}

#[test]
fn the_passfile_is_searched_for_the_user_that_the_function_names() {
    let (cluster, directory) = (start(), TempDir::new());
    let file = directory.path().join("passfile");
    fs::write(&file, "*:*:*:blue:one\n*:*:*:green:two\n").unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    let url = format!("postgres://blue@{}/postgres", cluster.address());
    let mut config = Config::parse(&url).unwrap();
    config.set("passfile", file.to_str().unwrap()).unwrap();
    config.set_credentials(|login| {
        login.set_user("green");
        Ok(())
    });
    let pool = Pool::with_config(config).unwrap();
    let user: String = pool.query_row("SELECT current_user::text", ()).unwrap();
    assert_eq!(user, "green");
}

#[test]
fn the_password_of_one_host_is_not_sent_to_another() {
    let (cluster, directory) = (start(), TempDir::new());
    let (file, absent) = (directory.path().join("passfile"), loopback());
    fs::write(&file, format!("{absent}:*:*:blue:one\n")).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    for scheme in ["postgres", "picodata"] {
        let hosts = format!("{absent}:5432,{}", cluster.address());
        let url = format!(
            "{scheme}://blue@{hosts}/postgres?passfile={}",
            file.display()
        );
        let error = Pool::open(&url).unwrap().ping().unwrap_err();
        assert!(error.message().contains("none is configured"), "{error}");
    }
}
