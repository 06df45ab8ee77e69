//! The issuers of a chain, for both sides of a connection. bindings/python/tests/test_generated_logins.py compares many more
//! chains with psql.

use std::fs;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer,
    CustomExtension, DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};

use crate::net::tls::testing::{Identity, TempDir};
use crate::net::tls::tests::acceptor::{greet, options};
use crate::net::tls::{TlsAcceptor, TlsConfig, chain};

type Ca = CertifiedIssuer<'static, KeyPair>;
type Change = fn(&mut CertificateParams);

const SERIAL: u64 = 7;

fn ca(name: &str, issuer: Option<&Ca>, change: Change) -> Ca {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    match issuer {
        Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

/// Returns a certificate of `issuer`, followed by that of `issuer`.
fn issue(issuer: &Ca) -> Identity {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["db.example".to_owned()]).unwrap();
    params.serial_number = Some(SERIAL.into());
    Identity {
        cert_pem: params.signed_by(&key, issuer).unwrap().pem() + &issuer.pem(),
        key_pem: key.serialize_pem(),
    }
}

fn list(issuer: &Ca, revoked: u64) -> String {
    let entry = RevokedCertParams {
        serial_number: revoked.into(),
        revocation_time: date_time_ymd(2020, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(3000, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![entry],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(issuer).unwrap().pem().unwrap()
}

/// Returns why a client, and why a node, refuses a peer with `identity` if it trusts `trusted`.
fn refusals(trusted: &str, identity: &Identity, follows_libpq: bool) -> [Option<String>; 2] {
    let sound = ca("sound", None, |_| {});
    let peer = options(&sound.pem(), Some(identity));
    let own = TlsConfig {
        follows_libpq,
        ..options(trusted, Some(&issue(&sound)))
    };
    [(&peer, &own, 1), (&own, &peer, 0)].map(|(server, client, side)| {
        let result = greet(&TlsAcceptor::new(server).unwrap(), &client.build().unwrap());
        result
            .err()
            .map(|errors| errors[side].as_ref().unwrap().to_string())
    })
}

#[test]
fn an_issuer_is_found_in_another_spelling_and_with_another_key() {
    let root = ca("Big Root", None, |_| {});
    let respelled = |name: &str| {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::from_pem(&root.key().serialize_pem()).unwrap();
        let mut identity = issue(&CertifiedIssuer::self_signed(params, key).unwrap());
        let end = identity.cert_pem.rfind("-----BEGIN").unwrap();
        identity.cert_pem.truncate(end);
        identity
    };
    let new_key = issue(&ca("Big Root", Some(&root), |ca| {
        ca.use_authority_key_identifier_extension = true
    }));
    let impostor = issue(&ca("Big Root", None, |_| {}));
    for libpq in [false, true] {
        for identity in [&respelled(" BIG   root "), &new_key] {
            assert_eq!(refusals(&root.pem(), identity, libpq), [None, None]);
        }
        for identity in [&respelled("BigRoot"), &impostor] {
            assert!(
                refusals(&root.pem(), identity, libpq)
                    .iter()
                    .all(Option::is_some)
            );
        }
    }
}

#[test]
fn constraints_on_distinguished_names_are_applied() {
    for (name, is_permitted, is_accepted) in [
        ("RCGEN  self signed cert", true, true),
        ("other", true, false),
        ("RCGEN  self signed cert", false, false),
        ("other", false, true),
    ] {
        let wrap = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
        let attribute = [&[6, 3, 85, 4, 3][..], &wrap(0x13, name.as_bytes())].concat();
        let tags = [
            0x30,
            0x31,
            0x30,
            0xa4,
            0x30,
            0xa1 - u8::from(is_permitted),
            0x30,
        ];
        let limits = tags.iter().fold(attribute, |inner, tag| wrap(*tag, &inner));
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "root");
        params.custom_extensions = vec![CustomExtension::from_oid_content(&[2, 5, 29, 30], limits)];
        let root = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        for refusal in refusals(&root.pem(), &issue(&root), true) {
            assert_eq!(
                refusal.is_none(),
                is_accepted,
                "{name} {is_permitted}: {refusal:?}"
            );
        }
    }
}

#[test]
fn an_unfit_issuer_is_refused_by_clients_and_by_nodes() {
    let changes: [(Change, &str); 7] = [
        (
            |ca| ca.not_after = date_time_ymd(2021, 1, 1),
            "expired on 2021-01-01",
        ),
        (
            |ca| ca.not_before = date_time_ymd(3000, 1, 1),
            "not valid before 3000",
        ),
        (|ca| ca.is_ca = IsCa::ExplicitNoCa, "is no ca"),
        (|ca| ca.is_ca = IsCa::NoCa, "is no ca"),
        (
            |ca| ca.key_usages = vec![KeyUsagePurpose::DigitalSignature],
            "keyCertSign",
        ),
        (
            |ca| ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            "extended key usage",
        ),
        (
            |ca| {
                ca.custom_extensions =
                    vec![CustomExtension::from_oid_content(&[1, 2, 3], vec![5, 0])];
                ca.custom_extensions[0].set_criticality(true);
            },
            "extension 1.2.3",
        ),
    ];
    let check = |trusted: &str, issuer: &Ca, name: &str, part: &str| {
        for refusal in [false, true]
            .into_iter()
            .flat_map(|libpq| refusals(trusted, &issue(issuer), libpq))
        {
            let refusal = refusal.unwrap_or_else(|| panic!("accepted: {name}, {part}"));
            assert!(
                refusal.contains(name) && refusal.contains(part),
                "{refusal}"
            );
        }
    };
    let root = ca("root", None, |_| {});
    for (change, part) in changes {
        let (top, middle) = (ca("top", None, change), ca("middle", Some(&root), change));
        check(&top.pem(), &top, "CN=top", part);
        check(&root.pem(), &middle, "CN=middle", part);
        check(&(root.pem() + &middle.pem()), &middle, "CN=middle", part);
    }
    let flat = ca("flat", None, |ca| {
        ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0))
    });
    check(
        &flat.pem(),
        &ca("middle", Some(&flat), |_| {}),
        "CN=flat",
        "pathlen",
    );
}

#[test]
fn an_intermediate_ca_is_enough_for_dqlite_alone() {
    let middle = ca("middle", Some(&ca("root", None, |_| {})), |_| {});
    assert_eq!(
        refusals(&middle.pem(), &issue(&middle), false),
        [None, None]
    );
    let [refusal, _] = refusals(&middle.pem(), &issue(&middle), true);
    assert!(
        refusal
            .unwrap()
            .contains("is no root: add the certificates above it")
    );
}

#[test]
fn a_ca_may_change_its_key_and_keep_its_name() {
    let (old, new) = (ca("root", None, |_| {}), ca("root", None, |_| {}));
    let trusted = format!("\u{feff}{}\u{feff}{}", old.pem(), new.pem());
    for (issuer, follows_libpq) in [(&old, false), (&old, true), (&new, false), (&new, true)] {
        assert_eq!(
            refusals(&trusted, &issue(issuer), follows_libpq),
            [None, None]
        );
    }
}

#[test]
fn a_revocation_reaches_the_next_connection() {
    let (root, dir) = (ca("root", None, |_| {}), TempDir::new());
    let identity = issue(&root);
    let server = TlsAcceptor::new(&options(&root.pem(), Some(&identity))).unwrap();
    let mut by_default = options("", Some(&identity));
    by_default.ca_file(dir.file("root.crt", &root.pem()));
    let mut by_directory = by_default.clone();
    by_default.revocation.default = Some(dir.path("root.crl"));
    by_directory.revocation.directory = Some(dir.path(""));
    assert!(
        by_directory
            .build()
            .unwrap_err()
            .message()
            .contains("openssl rehash")
    );
    dir.file("0123abcd.r0", &list(&root, SERIAL + 1));
    for (config, name) in [(by_default, "root.crl"), (by_directory, "0123abcd.r1")] {
        let client = config.build().unwrap();
        greet(&server, &client).unwrap();
        dir.file(name, &list(&root, SERIAL));
        let [_, refusal] = greet(&server, &client).unwrap_err();
        assert!(refusal.unwrap().message().contains("is revoked"));
        fs::write(dir.path(name), "").unwrap();
        assert!(
            config
                .build()
                .unwrap_err()
                .message()
                .contains("BEGIN X509 CRL")
        );
    }
}

#[test]
fn damaged_certificates_and_lists_are_read_without_a_panic() {
    let root = ca("root", None, |_| {});
    let own = CertificateDer::from_pem_slice(issue(&root).cert_pem.as_bytes()).unwrap();
    let list = CertificateRevocationListDer::from_pem_slice(list(&root, 1).as_bytes()).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    for sound in [&**root.der(), &own, &list] {
        for index in 0..sound.len() {
            let mut damaged = sound.to_vec();
            damaged[index] = random.u8(..);
            chain::fuzz(&damaged);
            chain::fuzz(&sound[..index]);
        }
    }
}
