//! Reads the private key of a client certificate, which may be encrypted.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::pkcs5::pbes2::Kdf;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use crate::limits::{KEY_ITERATION_COUNT_MAX, KEY_SCRYPT_COST_MAX};

const UNSUPPORTED: &str = "'clientTls.clientPrivateKey' must be a private key in PEM format, either unencrypted or \
                           encrypted as by `openssl pkcs8 -topk8 -v2 aes256`";

/// Parses a PEM text. Decryption can take about a second. An error names the field and does not quote it.
pub(super) fn parse(pem: &str, password: Option<&str>) -> Result<PrivateKeyDer<'static>, &'static str> {
    let Some((_, rest)) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----") else {
        return PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| UNSUPPORTED);
    };
    let (encoded, _) = rest.split_once("-----END").ok_or(UNSUPPORTED)?;
    let der = STANDARD.decode(encoded.split_whitespace().collect::<String>()).map_err(|_| UNSUPPORTED)?;
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der.as_slice()).map_err(|_| UNSUPPORTED)?;
    let is_within_limits = match &encrypted.encryption_algorithm.pbes2().ok_or(UNSUPPORTED)?.kdf {
        Kdf::Pbkdf2(it) => (1..=KEY_ITERATION_COUNT_MAX).contains(&it.iteration_count),
        Kdf::Scrypt(it) => {
            let cost =
                it.cost_parameter.saturating_mul(u64::from(it.block_size) * u64::from(it.parallelization));
            (1..=KEY_SCRYPT_COST_MAX).contains(&cost)
        }
        _ => return Err(UNSUPPORTED),
    };
    if !is_within_limits {
        return Err(
            "'clientTls.clientPrivateKey' takes too long to decrypt; encrypt it with fewer iterations",
        );
    }
    let password =
        password.ok_or("'clientTls.privateKeyPassword' is required, because the key is encrypted")?;
    let key =
        encrypted.decrypt(password).map_err(|_| "'clientTls.privateKeyPassword' does not decrypt the key")?;
    Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
}
