//! Removes the content codings of a response (RFC 9110, 8.4).

use std::io::Read;

use brotli_decompressor::Decompressor;
use encoding_rs::Encoding;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use http::header::CONTENT_ENCODING;

use crate::limits::{CODING_COUNT_MAX, SMALL_BODY_BYTES_MAX};
use crate::{BodyBudget, HttpError, HttpErrorKind, HttpResponse};

fn invalid(reason: impl std::fmt::Display) -> HttpError {
    HttpError::new(HttpErrorKind::Protocol, format!("the response cannot be decompressed: {reason}"))
}

/// Some servers use the header for the character set, or to say that there is no coding.
fn is_identity(coding: &str) -> bool {
    ["", "identity", "none", "binary", "8bit"].contains(&coding)
        || Encoding::for_label(coding.as_bytes()).is_some()
}

/// `deflate` should have this header (RFC 1950), but some servers leave it out.
fn has_zlib_header(bytes: &[u8]) -> bool {
    matches!(bytes, [method, flags, ..] if method & 0x8f == 8 && u16::from_be_bytes([*method, *flags]).is_multiple_of(31))
}

/// Servers compress a response only if the request has `Accept-Encoding`, or if they ignore that header.
pub(crate) async fn decompress(
    response: &mut HttpResponse,
    bytes_max: usize,
    budget: &BodyBudget,
) -> Result<(), HttpError> {
    let values = response.headers.get_all(CONTENT_ENCODING).iter();
    let values: Vec<String> =
        values.map(|value| String::from_utf8_lossy(value.as_bytes()).to_lowercase()).collect();
    let codings: Vec<&str> = values
        .iter()
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .filter(|it| !is_identity(it))
        .collect();
    if codings.len() > CODING_COUNT_MAX {
        return Err(invalid(format_args!("it has more than {CODING_COUNT_MAX} content codings")));
    }
    for coding in codings.into_iter().rev() {
        let body = response.body.clone();
        let decoder: Box<dyn Read + Send + '_> = match coding {
            _ if body.is_empty() => return Ok(()),
            "gzip" | "x-gzip" => Box::new(MultiGzDecoder::new(&body[..])),
            "deflate" if has_zlib_header(&body) => Box::new(ZlibDecoder::new(&body[..])),
            "deflate" => Box::new(DeflateDecoder::new(&body[..])),
            // This byte selects a window of up to 1 GiB, which HTTP does not allow.
            "br" if body[0] == 0x11 => return Err(invalid("its Brotli window is too large")),
            "br" => Box::new(Decompressor::new(&body[..], 8 << 10)),
            other => {
                return Err(invalid(format_args!(
                    "its content coding '{other:.32}' is not gzip, deflate or br"
                )));
            }
        };
        let (mut decoder, mut bytes) = (decoder.take((bytes_max as u64).saturating_add(1)), Vec::new());
        decoder.by_ref().take(SMALL_BODY_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(invalid)?;
        if bytes.len() > SMALL_BODY_BYTES_MAX {
            response.count_as_large(budget).await;
            decoder.read_to_end(&mut bytes).map_err(invalid)?;
        }
        if bytes.len() > bytes_max {
            let message = format!("the decompressed response is larger than {bytes_max} bytes");
            return Err(HttpError::new(HttpErrorKind::TooLarge, message));
        }
        response.body = bytes.into();
    }
    Ok(())
}
