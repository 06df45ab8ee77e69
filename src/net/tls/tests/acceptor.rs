//! The server side, and certificates that change.

use std::fs;

use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::testing::{Authority, Identity, Pipe, TempDir, self_signed_ca, server_params};
use crate::net::tls::{TlsAcceptor, TlsConfig, TlsConnector, TlsMode, TlsRead, TlsSession};

/// Moves the bytes that one end has written to the other. Returns true if there were any.
fn pass(from: &mut TlsSession, to: &mut TlsSession) -> Result<bool> {
    let mut pipe = Pipe::default();
    while from.wants_write() {
        from.write_tls(&mut pipe).unwrap();
    }
    let moved = !pipe.bytes.is_empty();
    while !pipe.bytes.is_empty() {
        if to.read_tls(&mut pipe)? == TlsRead::WouldBlock {
            break;
        }
    }
    Ok(moved)
}

/// Completes a handshake and sends a word to the server. On failure,
/// returns the error of each end.
pub(super) fn greet(server: &TlsAcceptor, client: &TlsConnector) -> Result<(), [Option<Error>; 2]> {
    let mut client = client.session("db.example").unwrap();
    let mut server = server.session().unwrap();
    client.write_plain(b"ping").unwrap();
    loop {
        let there = pass(&mut client, &mut server);
        let back = pass(&mut server, &mut client);
        match (there, back) {
            (Ok(false), Ok(false)) => break,
            (Ok(_), Ok(_)) => {}
            (there, back) => return Err([there.err(), back.err()]),
        }
    }
    let mut word = [0; 4];
    assert_eq!(server.read_plain(&mut word).unwrap(), 4);
    assert_eq!(&word, b"ping");
    Ok(())
}

pub(super) fn options(ca: &str, identity: Option<&Identity>) -> TlsConfig {
    let mut config = TlsConfig::new(TlsMode::VerifyCa);
    config.ca_pem(ca);
    if let Some(identity) = identity {
        config
            .client_cert_pem(&identity.cert_pem)
            .client_key_pem(&identity.key_pem);
    }
    config
}

#[test]
fn a_server_accepts_only_clients_of_its_authority() {
    let (ca, stranger) = (Authority::new(), Authority::new());
    let own = options(&ca.pem, Some(&ca.server(&["db.example"])));
    let server = TlsAcceptor::new(&own).unwrap();
    let client = |identity: Option<Identity>| {
        let built = options(&ca.pem, identity.as_ref()).build().unwrap();
        greet(&server, &built)
    };
    client(Some(ca.client("app"))).unwrap();
    for (identity, part) in [
        (None, "presents no certificate"),
        (Some(stranger.client("app")), "certificate is refused"),
    ] {
        let [told, _] = client(identity).unwrap_err();
        let told = told.unwrap();
        assert_eq!(told.kind(), ErrorKind::Tls);
        assert!(told.message().contains(part), "{told}");
    }
}

#[test]
fn one_self_signed_certificate_serves_all_nodes() {
    let shared = self_signed_ca(server_params(&["db.example"]));
    let other = self_signed_ca(server_params(&["db.example"]));
    let own = options(&shared.cert_pem, Some(&shared));
    let server = TlsAcceptor::new(&own).unwrap();
    greet(&server, &own.build().unwrap()).unwrap();
    let stranger = options(&shared.cert_pem, Some(&other)).build().unwrap();
    greet(&server, &stranger).unwrap_err();
}

#[test]
fn a_tls_server_needs_all_its_files() {
    let ca = Authority::new();
    let identity = ca.server(&["db.example"]);
    let mut without_ca = TlsConfig::new(TlsMode::Require);
    without_ca
        .client_cert_pem(&identity.cert_pem)
        .client_key_pem(&identity.key_pem);
    for (options, part) in [
        (options(&ca.pem, None), "sslcert"),
        (without_ca, "sslrootcert"),
    ] {
        let error = TlsAcceptor::new(&options).err().unwrap();
        assert_eq!(error.kind(), ErrorKind::Config);
        assert!(error.message().contains(part), "{error}");
    }
}

#[test]
fn changed_files_are_read_again_and_broken_ones_ignored() {
    let dir = TempDir::new();
    let write = |identity: &Identity| {
        for (name, pem) in [("crt", &identity.cert_pem), ("key", &identity.key_pem)] {
            let new = dir.file("new", pem);
            fs::rename(new, dir.path(name)).unwrap();
        }
    };
    let (first, second) = (
        self_signed_ca(server_params(&["db.example"])),
        self_signed_ca(server_params(&["db.example"])),
    );
    write(&first);
    let mut files = TlsConfig::new(TlsMode::VerifyCa);
    files
        .ca_file(dir.path("crt"))
        .client_cert_file(dir.path("crt"))
        .client_key_file(dir.path("key"));
    let (server, client) = (TlsAcceptor::new(&files).unwrap(), files.build().unwrap());
    let [old, new] = [&first, &second].map(|one| {
        let fixed = options(&one.cert_pem, Some(one));
        (TlsAcceptor::new(&fixed).unwrap(), fixed.build().unwrap())
    });
    let uses = |which: &(TlsAcceptor, TlsConnector)| {
        greet(&server, &which.1).is_ok() && greet(&which.0, &client).is_ok()
    };
    assert!(uses(&old) && !uses(&new));
    write(&second);
    assert!(uses(&new) && !uses(&old));
    // The certificate is already replaced, but its key is not.
    fs::rename(dir.file("new", &first.cert_pem), dir.path("crt")).unwrap();
    assert!(uses(&new) && !uses(&old));
    fs::remove_file(dir.path("crt")).unwrap();
    assert!(uses(&new));
    write(&first);
    assert!(uses(&old));
}
