//! The location of a store: `file:///DIRECTORY`, or `SERVICE://BUCKET/PREFIX`.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tidemill_core::InvalidValue;
use url::Url;

/// A service with buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Amazon S3, or a compatible service.
    S3,
    /// Google Cloud Storage.
    Google,
    /// Azure Blob Storage, whose buckets are called containers.
    Azure,
}

impl Service {
    fn scheme(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Google => "gs",
            Self::Azure => "az",
        }
    }
}

/// The location of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A folder that all brokers see.
    Folder(PathBuf),
    /// A bucket.
    Bucket {
        /// The service that has it.
        service: Service,
        /// Its name.
        bucket: String,
        /// The URL's path, still percent-encoded, which prefixes the key of each object; may be empty.
        prefix: String,
    },
}

impl Serialize for Location {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Location {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        tidemill_core::settings::from_text(deserializer)
    }
}

impl FromStr for Location {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let text = text.trim();
        // The text is not quoted, because it may contain a password.
        let wrong = |why: &str| {
            InvalidValue(format!(
                "the store must be file:///DIRECTORY or s3://BUCKET/PREFIX (gs:// for Google, az:// for Azure): {why}"
            ))
        };
        if text.starts_with('/') {
            return Ok(Self::Folder(PathBuf::from(text)));
        }
        let url = Url::parse(text).map_err(|error| wrong(&error.to_string()))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(wrong(
                "pass credentials in the environment (such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY), not in the URL",
            ));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(wrong("the URL must not have a query or a fragment"));
        }
        match url.scheme() {
            "file" => url
                .to_file_path()
                .map(Self::Folder)
                .map_err(|()| wrong("the directory must be an absolute path")),
            scheme => {
                let service = [Service::S3, Service::Google, Service::Azure]
                    .into_iter()
                    .find(|it| it.scheme() == scheme);
                let service =
                    service.ok_or_else(|| wrong(&format!("the scheme '{scheme}' is not supported")))?;
                let bucket = url
                    .host_str()
                    .filter(|host| !host.is_empty())
                    .ok_or_else(|| wrong("the bucket is missing"))?;
                let prefix = url.path().trim_matches('/').to_owned();
                Ok(Self::Bucket { service, bucket: bucket.to_owned(), prefix })
            }
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(path) => write!(formatter, "file://{}", path.display()),
            Self::Bucket { service, bucket, prefix } => {
                let separator = if prefix.is_empty() { "" } else { "/" };
                write!(formatter, "{}://{bucket}{separator}{prefix}", service.scheme())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_read_as_people_write_them() {
        let folder = |path: &str| Location::Folder(PathBuf::from(path));
        let bucket = |bucket: &str, prefix: &str| Location::Bucket {
            service: Service::S3,
            bucket: bucket.into(),
            prefix: prefix.into(),
        };
        for (text, expected) in [
            ("file:///var/backups", folder("/var/backups")),
            (" file:///with%20space/ \n", folder("/with space/")),
            ("/var/backups", folder("/var/backups")),
            ("s3://mine", bucket("mine", "")),
            ("s3://mine/", bucket("mine", "")),
            ("s3://mine/a/b/", bucket("mine", "a/b")),
        ] {
            assert_eq!(text.parse::<Location>().unwrap(), expected, "{text}");
        }
        for text in [
            "",
            "backups",
            "file://host/x",
            "http://x/y",
            "s3:///x",
            "s3://me:secret@mine/x",
            "s3://mine?x=1",
        ] {
            let error = text.parse::<Location>().unwrap_err();
            assert!(error.0.contains("file:///DIRECTORY") && !error.0.contains("secret"), "{text}: {error}");
        }
    }
}
