//! TLS that starts without a question to the server (`sslnegotiation=direct`). PostgreSQL answers that from version 17
//! on; in front of an older one, a proxy does it here.

use std::io::{self, ErrorKind::WouldBlock, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use quorate::{ErrorKind, Outcome, Pool};
use rcgen::{CertificateParams, KeyPair};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, Stream};

use crate::common::database::assert_error;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};

/// Starts a proxy to a server without TLS. It speaks TLS from the first byte on, and agrees to `protocols`. Returns its
/// address.
fn start_proxy(server: String, protocols: &[&str]) -> String {
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::default().self_signed(&key).unwrap();
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
    let mut config = ServerConfig::builder_with_provider(ring::default_provider().into())
        .with_protocol_versions(rustls::ALL_VERSIONS)
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from(certificate)],
            PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = protocols
        .iter()
        .map(|name| name.as_bytes().to_vec())
        .collect();
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for client in listener.incoming() {
            let (config, server) = (Arc::clone(&config), TcpStream::connect(&server).unwrap());
            thread::spawn(move || pass_on(client.unwrap(), config, server));
        }
    });
    address
}

fn pass_on(
    mut client: TcpStream,
    config: Arc<ServerConfig>,
    mut server: TcpStream,
) -> io::Result<()> {
    client.set_nonblocking(true)?;
    server.set_nonblocking(true)?;
    let mut connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let mut client = Stream::new(&mut connection, &mut client);
    let mut bytes = [0; 4096];
    loop {
        match client.read(&mut bytes) {
            Ok(0) => return Ok(()),
            Ok(count) => server.write_all(&bytes[..count])?,
            Err(error) if error.kind() == WouldBlock => {}
            Err(error) => return Err(error),
        }
        match server.read(&mut bytes) {
            Ok(0) => return Ok(()),
            Ok(count) => client.write_all(&bytes[..count])?,
            Err(error) if error.kind() == WouldBlock => thread::sleep(Duration::from_millis(1)),
            Err(error) => return Err(error),
        }
    }
}

/// Starts a server that answers anything with an error of PostgreSQL's protocol. Returns its address.
fn start_pooler() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let _ = client.read(&mut [0; 4096]);
            let _ = client.write_all(b"E\0\0\0\x19SFATAL\0C08P01\0Mbad\0\0");
        }
    });
    address
}

#[test]
fn tls_can_start_without_a_question() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let connect = |address: &str, sslmode: &str| {
        let url =
            format!("postgres://app@{address}/postgres?sslnegotiation=direct&sslmode={sslmode}");
        Pool::open(&url)?.query_row::<(i32,)>("SELECT 1", ())
    };
    let agrees = start_proxy(cluster.address(), &["postgresql"]);
    assert_eq!(connect(&agrees, "require").unwrap(), (1,));

    // The server may take the connection for one of another protocol.
    let says_nothing = start_proxy(cluster.address(), &[]);
    let error = connect(&says_nothing, "require").unwrap_err();
    assert_error(
        &error,
        ErrorKind::Tls,
        Outcome::NotSent,
        "has not agreed to speak postgresql",
    );
    // An older server closes the connection; a pooler answers with an error message.
    for address in [cluster.address(), start_pooler()] {
        let error = connect(&address, "require").unwrap_err();
        assert!(error.to_string().contains("PostgreSQL 17"), "{error}");
    }
    for weak in ["disable", "allow", "prefer"] {
        let error = connect(&agrees, weak).unwrap_err();
        assert_error(&error, ErrorKind::Config, Outcome::NotSent, "use `require`");
    }
}
