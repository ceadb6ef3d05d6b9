//! Reads the files that a URL names for TLS, and builds the client's configuration.

use std::path::Path;
use std::sync::Arc;

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::ClientConfig;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tidemill_outbound::{Trust, Verification};
use tokio_postgres_rustls::MakeRustlsConnect;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;

use super::address::{Address, TlsOptions};
use super::certificates::Verifier;
use crate::access::{Access, SecretSource};
use crate::http::trust;

/// `ca_file` is the setting `ca-file`, over which `sslrootcert` takes precedence.
pub(super) fn connector(
    address: &Address,
    ca_file: Option<&Path>,
    access: &Access,
) -> Result<MakeRustlsConnect, String> {
    let (options, provider) = (&address.tls, Arc::new(aws_lc_rs::default_provider()));
    let own_file = options.ca_file.as_deref().map(|path| access.path(path)).transpose()?;
    let ca_file = own_file.as_deref().or(ca_file);
    if ca_file.is_none() && options.verification(false) == Verification::Issuer {
        // Anyone can get a certificate that the system trusts, for some name.
        return Err("sslmode=verify-ca requires sslrootcert or ca-file".to_owned());
    }
    let trusted = trust(ca_file).map_err(|failure| failure.to_string())?;
    let trusted = Trust { verification: options.verification(ca_file.is_some()), ..trusted };
    let verifier = Verifier::new(
        trusted,
        revocation_lists(options, access)?,
        provider.signature_verification_algorithms,
    );
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_protocol_versions(&options.versions).map_err(|error| error.to_string())?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity(options, access, &provider)? {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    config.enable_sni = options.sends_name;
    config.alpn_protocols.extend(address.is_direct().then(|| b"postgresql".to_vec()));
    Ok(MakeRustlsConnect::new(config))
}

/// `None` if revocations are not checked.
fn revocation_lists(
    options: &TlsOptions,
    access: &Access,
) -> Result<Option<Vec<CertificateRevocationListDer<'static>>>, String> {
    let mut lists = Vec::new();
    if let Some(path) = &options.crl_file {
        let found =
            CertificateRevocationListDer::pem_file_iter(access.path(path)?).and_then(Iterator::collect);
        lists = found.map_err(|error| format!("cannot read sslcrl {}: {error}", path.display()))?;
    }
    if let Some(path) = &options.crl_directory {
        let entries = std::fs::read_dir(access.path(path)?)
            .map_err(|error| format!("cannot read sslcrldir {}: {error}", path.display()))?;
        // Other files are skipped. An authority without a list fails the verification.
        let files =
            entries.flatten().flat_map(|entry| CertificateRevocationListDer::pem_file_iter(entry.path()));
        lists.extend(files.flat_map(|file| file.map_while(Result::ok)));
    }
    Ok((options.crl_file.is_some() || options.crl_directory.is_some()).then_some(lists))
}

/// Reads a key in PEM or DER format. It may be encrypted as by `openssl pkcs8 -topk8`.
fn private_key(path: &Path, password: Option<&str>) -> Result<PrivateKeyDer<'static>, String> {
    let failed = |reason: &str| format!("cannot use sslkey {}: {reason}", path.display());
    let bytes = std::fs::read(path).map_err(|error| failed(&error.to_string()))?;
    let text =
        tidemill_model::encoding::decode(&bytes).map(|text| text.as_bytes().to_vec()).unwrap_or_default();
    if let Ok(key) = PrivateKeyDer::from_pem_slice(&text) {
        return Ok(key);
    }
    let pem =
        Pem::iter_from_buffer(&text).map_while(Result::ok).find(|pem| pem.label.starts_with("ENCRYPTED"));
    let der = pem.map_or(bytes, |pem| pem.contents);
    let Ok(encrypted) = EncryptedPrivateKeyInfoRef::try_from(der.as_slice()) else {
        return PrivateKeyDer::try_from(der.clone()).map_err(|_| {
            failed("it must be unencrypted, or encrypted as by `openssl pkcs8 -topk8 -v2 aes256`")
        });
    };
    let password = password.ok_or_else(|| failed("it is encrypted, and url has no sslpassword"))?;
    let key = encrypted.decrypt(password).map_err(|_| failed("sslpassword does not decrypt it"))?;
    Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
}

fn identity(
    options: &TlsOptions,
    access: &Access,
    provider: &CryptoProvider,
) -> Result<Option<CertifiedKey>, String> {
    let Some((chain_path, key_path)) = &options.identity else { return Ok(None) };
    let chain_file = access.secret(&SecretSource::File(chain_path.clone()))?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain_file.read()?.as_bytes()).collect();
    let chain = chain.unwrap_or_default();
    let key = private_key(&access.path(key_path)?, options.key_password.as_deref())?;
    let key =
        provider.key_provider.load_private_key(key).map_err(|error| format!("cannot use sslkey: {error}"))?;
    // The library's own comparison refuses a certificate of version 1.
    let certified =
        chain.first().and_then(|first| Some(parse_x509_certificate(first).ok()?.1.public_key().raw.to_vec()));
    let certified = certified.ok_or_else(|| format!("{chain_file} contains no PEM certificate"))?;
    if key.public_key().is_some_and(|own| own.as_ref() != certified.as_slice()) {
        return Err("sslkey does not belong to the certificate in sslcert".to_owned());
    }
    Ok(Some(CertifiedKey::new(chain, key)))
}
