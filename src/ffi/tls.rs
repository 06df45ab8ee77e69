//! TLS with in-memory certificates and custom verification
//!
//! The options `sslrootcert`, `sslcert` and `sslkey` name files. These functions are for a binding whose language keeps
//! certificates in memory, and has its own rules to verify them.

use std::ffi::{c_char, c_void};
use std::sync::Arc;

use crate::ffi::boundary::{borrow, boundary};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::config::quorate_config;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::value::quorate_bytes;
use crate::ffi::view::text;
use crate::net::tls::PeerCheck;

/// Returns 1 to accept a server, and 0 to refuse it. `chain` is an array of `count` DER-encoded certificates, beginning
/// with the server's own. `name` is the option `sslservername`, or else the host.
///
/// Called during each handshake, by several threads at once. It must make no call that uses a connection.
pub type quorate_verify_fn = Option<
    unsafe extern "C" fn(
        user_data: *mut c_void,
        name: *const c_char,
        name_len: usize,
        chain: *const quorate_bytes,
        count: usize,
    ) -> i32,
>;

/// Sets a callback that verifies the certificate chain of each server, in addition to the checks that `sslmode` and
/// `sslrootcert` require. The library verifies that the server has the private key. With this callback set, opening a
/// pool fails if an unencrypted connection is possible: with `sslmode` `disable`, `allow` or `prefer`, or with
/// PostgreSQL on a Unix socket. `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_tls_verifier(
    config: *const quorate_config,
    verify: quorate_verify_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let verify = verify.ok_or_else(|| Failure::null("verify"))?;
        let accepts = move |name: &str, chain: &[&[u8]]| {
            let chain = chain.iter().map(|one| quorate_bytes::of_bytes(one));
            let chain: Vec<_> = chain.collect();
            let name = quorate_bytes::of(name);
            // SAFETY: the header's rules: the function accepts the data that it was registered with.
            let call = |data| unsafe {
                verify(data, name.pointer, name.length, chain.as_ptr(), chain.len())
            };
            user.call(call) == Some(1)
        };
        borrow(config, "config")?.config.lock().tls.check = Some(PeerCheck(Arc::new(accepts)));
        Ok(())
    })
}

/// Sets the client's certificate chain and private key, both in PEM, in place of the files `sslcert` and `sslkey`. They
/// are checked when a pool is opened. If a server lists the CAs that it accepts, and none of them has issued the chain,
/// no client certificate is sent.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_tls_identity(
    config: *const quorate_config,
    chain: *const c_char,
    chain_len: usize,
    key: *const c_char,
    key_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (chain, key) = (text(chain, chain_len, "chain")?, text(key, key_len, "key")?);
        let mut config = borrow(config, "config")?.config.lock();
        config.tls.client_cert_pem(chain).client_key_pem(key);
        config.tls.heeds_named_cas = true;
        Ok(())
    })
}
