//! Certificates and keys from files or memory.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::OFlags;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::certificate::PublicKey;
use crate::net::tls::role::REVOKED;

/// The size of the largest file that is read, in bytes. The bundle of a whole system
/// has a quarter of a megabyte.
const MAX_FILE: u64 = 16 << 20;
/// The length of a full line of a section (RFC 7468).
const PEM_LINE: usize = 64;

/// PEM text and its origin.
#[derive(Clone)]
pub(super) enum Source {
    File(PathBuf),
    Bytes(Arc<[u8]>),
    /// The content of a file was given in place of its path. It may be a key, so it is not kept.
    Misplaced,
}

impl Source {
    pub(super) fn file(path: PathBuf) -> Self {
        match is_content(&path) {
            true => Source::Misplaced,
            false => Source::File(path),
        }
    }

    pub(super) fn bytes(pem: impl AsRef<[u8]>) -> Self {
        Source::Bytes(pem.as_ref().into())
    }

    pub(super) fn path(&self) -> Option<&Path> {
        match self {
            Source::File(path) => Some(path),
            Source::Bytes(_) | Source::Misplaced => None,
        }
    }

    /// Reads the certificates, of which there must be at least one. `what` names them in errors.
    pub(super) fn certificates(&self, what: &str) -> Result<Vec<CertificateDer<'static>>> {
        let pem = self.read(what, |_| Ok(()))?;
        let certs = CertificateDer::pem_slice_iter(&pem)
            .collect::<Result<Vec<_>, _>>()
            .map_err(|_| self.broken(what))?;
        if certs.is_empty() {
            return Err(self.error(
                what,
                "contains no `BEGIN CERTIFICATE` section: give a certificate in PEM \
                 (`openssl x509 -inform der` converts DER)",
            ));
        }
        Ok(certs)
    }

    /// Reads the revocation lists, of which there may be none.
    pub(super) fn revocation_lists(
        &self,
        what: &str,
    ) -> Result<Vec<CertificateRevocationListDer<'static>>> {
        CertificateRevocationListDer::pem_slice_iter(&self.read(what, |_| Ok(()))?)
            .collect::<Result<_, _>>()
            .map_err(|_| self.broken(what))
    }

    /// Returns the number of the first line that may be meant as a certificate or a revocation, and that no function here reads.
    pub(super) fn unread_line(&self, what: &str) -> Result<Option<usize>> {
        let pem = self.read(what, |_| Ok(()))?;
        let mut is_in_section = false;
        let mut is_unread = |line: &str| {
            if let Some(label) = line.strip_prefix("-----BEGIN ") {
                let label = label.trim_end().trim_end_matches('-');
                // A file that all nodes share may have their key too.
                let is_known = ["CERTIFICATE", "X509 CRL", REVOKED].contains(&label)
                    || label.ends_with("PRIVATE KEY")
                    || label.ends_with("PARAMETERS");
                return std::mem::replace(&mut is_in_section, true) || !is_known;
            }
            if is_in_section {
                is_in_section = !line.starts_with("-----END ");
                return false;
            }
            // DER and UTF-16 have control characters.
            let is_binary =
                line.contains(|char: char| char.is_ascii_control() && !char.is_ascii_whitespace());
            let (text, upper) = (line.trim(), line.to_ascii_uppercase());
            let data = text.trim_end_matches('=');
            let is_base64 = data.len() >= PEM_LINE
                && data
                    .chars()
                    .all(|char| char.is_ascii_alphanumeric() || "+/".contains(char));
            is_binary
                || !text.starts_with('#')
                    && (is_base64 || upper.contains("-BEGIN ") || upper.contains("-END "))
        };
        let place = String::from_utf8_lossy(&pem)
            .lines()
            .position(&mut is_unread);
        Ok(place.map(|place| place + 1))
    }

    /// Reads the keys of the certificates that have the label [`REVOKED`].
    pub(super) fn revoked_keys(&self, what: &str) -> Result<Vec<Vec<u8>>> {
        let key_of = |der: &CertificateDer<'_>| Some(PublicKey::of(der)?.info.to_vec());
        let keys: Option<_> = self.revoked(what)?.iter().map(key_of).collect();
        keys.ok_or_else(|| self.broken(what))
    }

    pub(super) fn revoked(&self, what: &str) -> Result<Vec<CertificateDer<'static>>> {
        let pem = self.read(what, |_| Ok(()))?;
        let (pem, begin) = (
            String::from_utf8_lossy(&pem),
            format!("-----BEGIN {REVOKED}"),
        );
        let certificate = |rest: &str| {
            let (body, _) = rest.split_once(&format!("-----END {REVOKED}"))?;
            let section = format!("-----BEGIN CERTIFICATE{body}-----END CERTIFICATE-----\n");
            CertificateDer::from_pem_slice(section.as_bytes()).ok()
        };
        let all: Option<_> = pem.split(&begin).skip(1).map(certificate).collect();
        all.ok_or_else(|| self.broken(what))
    }

    /// Reads the first private key.
    pub(super) fn private_key(&self) -> Result<PrivateKeyDer<'static>> {
        let what = "client key";
        let pem = self.read(what, check_access)?;
        if is_encrypted(&pem) {
            return Err(self.error(
                what,
                "is encrypted, which is not supported: store it decrypted \
                 (`openssl pkey -in <key> -out <new key>`, then `chmod 600 <new key>`)",
            ));
        }
        PrivateKeyDer::from_pem_slice(&pem).map_err(|error| match error {
            rustls::pki_types::pem::Error::NoItemsFound => self.error(
                what,
                "contains no private key: give one in PEM (PKCS#8, PKCS#1 or SEC1)",
            ),
            _ => self.broken(what),
        })
    }

    /// Returns an error about this source. `problem` must not contain any of its content.
    pub(super) fn error(&self, what: &str, problem: impl fmt::Display) -> Error {
        let place = match self {
            Source::File(path) => format!("{what} file `{}`", path.display()),
            Source::Bytes(_) | Source::Misplaced => what.to_owned(),
        };
        Error::new(ErrorKind::Tls, format!("{place} {problem}"))
    }

    /// Returns an error without the parser's own, which quotes the text that it could not read.
    /// That text may be the key.
    fn broken(&self, what: &str) -> Error {
        self.error(
            what,
            "is broken PEM: check that no line break and no end line was lost",
        )
    }

    fn read(&self, what: &str, check: impl Fn(&File) -> Result<(), String>) -> Result<Arc<[u8]>> {
        match self {
            Source::Bytes(bytes) => Ok(mended(bytes)),
            Source::Misplaced => Err(self.error(
                what,
                "is given as the content of a file, where its path is expected: write it to a file, and give the path",
            )),
            Source::File(path) => {
                let file = open(path).map_err(|error| {
                    self.error(what, format_args!("cannot be opened: {error}"))
                        .with_source(error)
                })?;
                check_regular(&file)
                    .and_then(|()| check(&file))
                    .map_err(|problem| self.error(what, problem))?;
                let mut pem = Vec::new();
                file.take(MAX_FILE).read_to_end(&mut pem).map_err(|error| {
                    self.error(what, format_args!("cannot be read: {error}"))
                        .with_source(error)
                })?;
                Ok(mended(&pem))
            }
        }
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::File(path) => f.debug_tuple("File").field(path).finish(),
            Source::Bytes(bytes) => write!(f, "Bytes({} bytes)", bytes.len()),
            Source::Misplaced => f.write_str("Misplaced"),
        }
    }
}

/// Reports whether a path is rather what the file would contain: PEM, whatever has become of its line breaks, PEM in base64 as
/// Kubernetes stores it, or the base64 of DER alone. A file that exists may have any name.
fn is_content(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let is_base64 =
        |char: char| char.is_ascii_alphanumeric() || char.is_whitespace() || "+/=\\".contains(char);
    // DER begins with a sequence, which is `M` in base64. The shortest key, one of Ed25519, has 64 characters.
    let mut unquoted = text.split(['"', '\'']).map(str::trim);
    let is_der = unquoted
        .any(|part| part.starts_with('M') && part.len() >= 64 && part.chars().all(is_base64));
    let is_pem = ["-----", "PRIVATE KEY", "LS0tLS1"]
        .iter()
        .any(|part| text.contains(part));
    (is_der || is_pem) && !path.exists()
}

/// Mends the seams of files that were joined: a byte order mark, and a last line without its break. The section behind either
/// would be skipped.
fn mended(pem: &[u8]) -> Arc<[u8]> {
    const DASHES: &[u8] = b"-----";
    let mut whole = Vec::with_capacity(pem.len());
    for line in pem.split_inclusive(|byte| *byte == b'\n') {
        let mut line = without_mark(line);
        if let Some(rest) = line.strip_prefix(b"-----END ")
            && let Some(label) = rest.windows(DASHES.len()).position(|part| part == DASHES)
            && let behind = rest[label + DASHES.len()..].trim_ascii_start()
            && !behind.is_empty()
        {
            whole.extend(&line[..line.len() - behind.len()]);
            whole.push(b'\n');
            line = without_mark(behind);
        }
        whole.extend(line);
    }
    whole.into()
}

fn without_mark(line: &[u8]) -> &[u8] {
    line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line)
}

/// Opens a file without blocking, so that a named pipe is rejected later instead of waited for.
fn open(path: &Path) -> std::io::Result<File> {
    OpenOptions::new()
        .read(true)
        .custom_flags(OFlags::NONBLOCK.bits() as i32)
        .open(path)
}

fn check_regular(file: &File) -> Result<(), String> {
    let metadata = file
        .metadata()
        .map_err(|error| format!("cannot be examined: {error}"))?;
    if !metadata.is_file() {
        return Err("is not a regular file".to_owned());
    }
    if metadata.len() > MAX_FILE {
        return Err(format!("is larger than {MAX_FILE} bytes"));
    }
    Ok(())
}

fn check_access(file: &File) -> Result<(), String> {
    let metadata = file
        .metadata()
        .map_err(|error| format!("cannot be examined: {error}"))?;
    if is_private(metadata.mode(), metadata.uid()) {
        return Ok(());
    }
    Err(format!(
        "is accessible to the group or others (mode {:04o}): run `chmod 600` on it \
         (0640 is allowed where root owns it)",
        metadata.mode() & 0o7777
    ))
}

/// Applies libpq's rule (`initialize_SSL` in fe-secure-openssl.c): the group and others have no access,
/// except that the group may read a file owned by root. Debian's ssl-cert group works that way.
fn is_private(mode: u32, uid: u32) -> bool {
    let forbidden = if uid == 0 { 0o037 } else { 0o077 };
    mode & forbidden == 0
}

/// Reports whether a key is encrypted, in either form: PKCS#8's own section, or the header that OpenSSL's
/// traditional format puts inside a section.
fn is_encrypted(pem: &[u8]) -> bool {
    let contains = |needle: &[u8]| pem.windows(needle.len()).any(|window| window == needle);
    contains(b"-----BEGIN ENCRYPTED PRIVATE KEY-----") || contains(b"Proc-Type: 4,ENCRYPTED")
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::net::tls::testing::{Authority, TempDir};

    #[test]
    fn private_follows_libpqs_table() {
        let table = [
            (0o600, 1000, true),
            (0o400, 1000, true),
            (0o640, 1000, false),
            (0o604, 1000, false),
            (0o610, 1000, false),
            (0o600, 0, true),
            (0o640, 0, true),
            (0o660, 0, false),
            (0o650, 0, false),
            (0o644, 0, false),
        ];
        for (mode, uid, expected) in table {
            assert_eq!(is_private(mode, uid), expected, "mode {mode:o} uid {uid}");
        }
    }

    #[test]
    fn a_key_file_open_to_others_is_refused_and_the_fix_is_named() {
        let dir = TempDir::new();
        let path = dir.file("client.key", &Authority::new().client("app").key_pem);
        let source = Source::File(path.clone());

        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        let error = source.private_key().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Tls);
        assert!(
            error.message().contains("chmod 600") && error.message().contains("0644"),
            "{error}"
        );

        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        source.private_key().unwrap();
    }

    #[test]
    fn a_special_file_is_refused_without_waiting() {
        let dir = TempDir::new();
        let fifo = dir.path("fifo");
        rustix::fs::mknodat(
            rustix::fs::CWD,
            &fifo,
            rustix::fs::FileType::Fifo,
            rustix::fs::Mode::RUSR,
            0,
        )
        .unwrap();
        for path in [fifo, dir.path("."), PathBuf::from("/dev/zero")] {
            let error = Source::File(path).certificates("ca").unwrap_err();
            assert!(error.message().contains("not a regular file"), "{error}");
        }
        let error = Source::File(dir.path("absent"))
            .certificates("ca")
            .unwrap_err();
        assert!(error.message().contains("absent` cannot be opened"));
    }

    #[test]
    fn encrypted_keys_are_named_as_such() {
        let traditional = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\
            DEK-Info: AES-128-CBC,00\n\nc2VjcmV0\n-----END RSA PRIVATE KEY-----\n";
        let pkcs8 =
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nc2VjcmV0\n-----END ENCRYPTED PRIVATE KEY-----";
        for pem in [traditional, pkcs8] {
            let error = Source::bytes(pem).private_key().unwrap_err();
            assert!(
                error.message().contains("is encrypted") && error.message().contains("chmod 600"),
                "{error}"
            );
        }
    }

    #[test]
    fn errors_about_a_broken_key_do_not_quote_it() {
        let broken = [
            "-----BEGIN PRIVATE KEY-----c2VjcmV0-----END PRIVATE KEY-----",
            "-----BEGIN PRIVATE KEY-----\nc2VjcmV0",
            "-----BEGIN PRIVATE KEY-----\nc2VjcmV0!!!!\n-----END PRIVATE KEY-----",
            "-----BEGIN c2VjcmV0",
            "c2VjcmV0",
            "",
        ];
        for pem in broken {
            let error = Source::bytes(pem).private_key().unwrap_err();
            let shown = format!("{error} {error:?}");
            assert!(!shown.contains("c2VjcmV0"), "{shown}");
            assert!(!shown.contains("115, 101"), "{shown}");
        }
    }

    #[test]
    fn joined_files_lose_no_section_whatever_their_seam() {
        let (mut random, one) = (fastrand::Rng::with_seed(131), Authority::new().pem);
        let seams = [
            "",
            " ",
            "\n",
            "\r\n",
            "\u{feff}",
            "\n\u{feff}",
            "# a note\n",
            "\nsubject=CN = a\n====\n",
        ];
        for _ in 0..200 {
            let count = random.usize(1..5);
            let mut part = |_| format!("{}{}", one.trim_end(), seams[random.usize(..seams.len())]);
            let source = Source::bytes((0..count).map(&mut part).collect::<String>());
            assert_eq!(source.certificates("ca").unwrap().len(), count);
            assert_eq!(source.unread_line("ca").unwrap(), None);
        }
    }

    #[test]
    fn what_may_be_meant_as_a_section_and_is_not_read_is_found() {
        let one = Authority::new().pem;
        let (next, lines) = (one.lines().count() + 1, Vec::from_iter(one.lines()));
        let with = |more: &[u8]| {
            Source::bytes([one.as_bytes(), more].concat())
                .unread_line("ca")
                .unwrap()
        };
        for unread in [
            one.replace("CERTIFICATE", "CRL").into_bytes(),
            one.replace("CERTIFICATE", "PKCS7").into_bytes(),
            one.to_lowercase().into_bytes(),
            format!("  {one}").into_bytes(),
            lines[1..lines.len() - 1].concat().into_bytes(),
            one.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            CertificateDer::from_pem_slice(one.as_bytes())
                .unwrap()
                .to_vec(),
        ] {
            assert_eq!(with(&unread), Some(next));
        }
        assert_eq!(with(format!("# a note{one}").as_bytes()), Some(next + 1));
        let commented: String = lines.iter().map(|line| format!("# {line}\n")).collect();
        assert_eq!(with(commented.as_bytes()), None);
        assert_eq!(
            with(Authority::new().client("app").key_pem.as_bytes()),
            None
        );
    }

    #[test]
    fn several_certificates_are_read_and_other_sections_skipped() {
        let (one, two) = (Authority::new(), Authority::new());
        let key = one.client("app").key_pem;
        let pem = format!("# comment\r\n{}{key}{}", one.pem, two.pem).replace('\n', "\r\n");
        assert_eq!(Source::bytes(pem).certificates("ca").unwrap().len(), 2);

        let error = Source::bytes(key).certificates("ca").unwrap_err();
        assert!(error.message().contains("BEGIN CERTIFICATE"), "{error}");
    }
}
