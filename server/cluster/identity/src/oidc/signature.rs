//! A `jsonwebtoken` crypto provider that verifies signatures with `ring`, which TLS already uses.

use std::sync::Once;

use aws_lc_rs::signature as methods;
use aws_lc_rs::signature::{RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::signature;
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, EncodingKey};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: no_signer,
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Installs the provider for the whole process. Repeated calls have no effect.
pub(super) fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        PROVIDER.install_default().expect("no other JWT crypto provider is installed");
    });
}

/// A broker verifies tokens but never signs them.
fn no_signer(_: &Algorithm, _: &EncodingKey) -> Result<Box<dyn JwtSigner>, Error> {
    Err(ErrorKind::UnsupportedAlgorithm.into())
}

struct KeyVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>, Error> {
    // Prevents algorithm confusion: the algorithm must belong to the key's family.
    if algorithm.family() != key.family() || (rsa(*algorithm).is_none() && curve(*algorithm).is_none()) {
        return Err(ErrorKind::InvalidAlgorithm.into());
    }
    Ok(Box::new(KeyVerifier { algorithm: *algorithm, key: key.clone() }))
}

fn rsa(algorithm: Algorithm) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        Algorithm::RS256 => &methods::RSA_PKCS1_2048_8192_SHA256,
        Algorithm::RS384 => &methods::RSA_PKCS1_2048_8192_SHA384,
        Algorithm::RS512 => &methods::RSA_PKCS1_2048_8192_SHA512,
        Algorithm::PS256 => &methods::RSA_PSS_2048_8192_SHA256,
        Algorithm::PS384 => &methods::RSA_PSS_2048_8192_SHA384,
        Algorithm::PS512 => &methods::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn curve(algorithm: Algorithm) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match algorithm {
        Algorithm::ES256 => &methods::ECDSA_P256_SHA256_FIXED,
        Algorithm::ES384 => &methods::ECDSA_P384_SHA384_FIXED,
        Algorithm::EdDSA => &methods::ED25519,
        _ => return None,
    })
}

impl signature::Verifier<Vec<u8>> for KeyVerifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), signature::Error> {
        let checked = match (self.key.kind(), rsa(self.algorithm), curve(self.algorithm)) {
            (DecodingKeyKind::RsaModulusExponent { n, e }, Some(method), _) => {
                // Some providers publish a signed number (RFC 7518, section 6.3.1.1).
                let (n, e) = (n.strip_prefix(&[0]).unwrap_or(n), &e[..]);
                RsaPublicKeyComponents { n, e }.verify(method, message, signature)
            }
            (DecodingKeyKind::SecretOrDer(point), _, Some(method)) => {
                UnparsedPublicKey::new(method, point).verify(message, signature)
            }
            _ => Err(aws_lc_rs::error::Unspecified),
        };
        checked.map_err(|_| signature::Error::new())
    }
}

impl JwtVerifier for KeyVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    /// A 2048-bit public key and its RSASSA-PKCS1-v1_5 SHA-256 signature of `a message`, generated with OpenSSL.
    const MODULUS: &str = "qGIfrMUPoSkzpZ_1iwIAatszzUivsTistKqiuQf71Y_TWQXkmbkdIIlev1FkYAqQyimX-2W-SI_6xnhzC-4S7ccJwxa_aeMY3PIe\
        lew1wA__i2AQCnm8c_wMpfx9xRvQJwfB3qd3nE2MS4P6KlnbYSvVmIfkTUGi9EF-CBQjEkYDTHF7NPCYvtk6heXS0kg4_rJkZCnO\
        JG8ckr7YLZuJXszOfOnUV077Awq9qdc_k-cWd8NgXOb6MvpMwGR56tMo7bGdzgHq4HflsoI4epp-zrXSecS8gljtLnuejEFMZryF\
        KE0kSHaQF2bucaHfk3Qd2uW72MHBMnWqAxaNjJOlBw";
    const SIGNATURE: &str = "ZT4Yh8eVj6OLuaf3D4PgL2SEsPOCPNaKE9h3mCq5BFrJe-6A_bZAFb8XxPzEpbT9opa5lsXfsz61B2aRO-ojSdzZW3kP8cdXYcrL\
        KUvN9XQX4r0QpUhPg7JjajT1l5G1sF59g0qIDS09U2dEPfggOwgIkuU3JGDVqEDg3ILCoABRrBqHPI_zCkS664s3A36QAkTslvaH\
        v3AoqdOS_nDbgewhKVonJZU7mVGGTNP9bXFyowsSFI2bR8-o0m-bOLZdt1Ybcj257PKTqeAB_7FElg1U8KV4GiHCat8_6bkOgr7u\
        B4VNqf15Vzd1ByIrySg46th8v9HTLD7uvlJOZzZEyw";

    #[test]
    fn signatures_of_rsa_keys_are_checked() {
        let key = DecodingKey::from_rsa_components(MODULUS, "AQAB").unwrap();
        let signature = URL_SAFE_NO_PAD.decode(SIGNATURE).unwrap();
        let check = |algorithm: Algorithm, message: &[u8]| {
            verifier(&algorithm, &key).ok().map(|verifier| verifier.verify(message, &signature).is_ok())
        };
        assert_eq!(check(Algorithm::RS256, b"a message"), Some(true));
        assert_eq!(check(Algorithm::RS256, b"a massage"), Some(false));
        assert_eq!(check(Algorithm::RS512, b"a message"), Some(false));
        for algorithm in [Algorithm::HS256, Algorithm::ES256, Algorithm::EdDSA] {
            assert_eq!(check(algorithm, b"a message"), None, "the key belongs to another family");
        }
        let signed = [vec![0], URL_SAFE_NO_PAD.decode(MODULUS).unwrap()].concat();
        let key = DecodingKey::from_rsa_raw_components(&signed, &[1, 0, 1]);
        assert!(verifier(&Algorithm::RS256, &key).unwrap().verify(b"a message", &signature).is_ok());
    }
}
