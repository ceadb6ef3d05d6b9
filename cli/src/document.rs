//! `tidemill document`: uploads, downloads, lists and deletes documents.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};
use tidemill_api::workflow::{DocumentLink, DocumentPage, DocumentReference};
use tidemill_model::timer::units::Seconds;

use super::confirmation::confirm_deletion;
use super::connection::{Connection, in_query};
use super::{CliError, files, json, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Store a file, and print its reference as JSON
    ///
    /// Pass the reference to a process as a variable. It is also needed to download the document.
    Upload(Upload),
    /// Save a document to a file
    Download(Download),
    /// List the documents of all your tenants, or of the topic's tenant
    List(Connection),
    /// Print a temporary download URL. This requires an S3 document store
    Link(Link),
    /// Delete a document
    Delete {
        #[command(flatten)]
        target: Target,
        /// Do not ask for confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
}

#[derive(Args, Debug)]
pub struct Upload {
    /// File to upload
    file: PathBuf,
    /// ID of the document [default: a random UUID]
    #[arg(long)]
    id: Option<String>,
    /// Media type [default: derived from the file extension]
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Time at which the document is deleted, such as 2030-01-31T00:00:00Z [default: the broker's --document-days]
    #[arg(long, value_name = "TIME")]
    expires_at: Option<String>,
    /// Store of a tenant, such as tenant-acme [default: the store of the topic's or the user's tenant]
    #[arg(long, value_name = "ID")]
    store_id: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Target {
    /// ID of the document, its reference as JSON, or @FILE with the reference
    document: String,
    /// Store of the document, if you specify only its ID [default: the store of the topic's or the user's tenant]
    #[arg(long, value_name = "ID")]
    store_id: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
pub struct Download {
    #[command(flatten)]
    target: Target,
    /// File to write, or - for standard output
    file: PathBuf,
    /// Content hash of the document, if you specify only its ID
    #[arg(long)]
    hash: Option<String>,
    /// Replace a file that has other content without asking
    #[arg(long, short = 'y')]
    yes: bool,
}

#[derive(Args, Debug)]
pub struct Link {
    #[command(flatten)]
    target: Target,
    /// Content hash of the document, if you specify only its ID
    #[arg(long)]
    hash: Option<String>,
    /// Lifetime of the link in seconds
    #[arg(long, default_value_t = 3600, value_name = "SECONDS", value_parser = Seconds::parse::<u32>)]
    time_to_live: u32,
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Upload(upload) => upload.run(),
        Verb::Download(download) => download.run(),
        Verb::List(connection) => list(connection),
        Verb::Link(Link { target, hash, time_to_live }) => {
            let (_, path) = target.path("/links", hash.as_deref())?;
            let link: DocumentLink = target
                .connection
                .post_body(&path, &json!({"timeToLive": u64::from(*time_to_live) * 1000}))?;
            output::result(json!(link), &link.url);
            Ok(())
        }
        Verb::Delete { target, yes } => {
            let (id, path) = target.path("", None)?;
            if !yes {
                confirm_deletion(&format!("document {id}"))?;
            }
            target.connection.delete_in_topic(&path)?;
            output::result(json!({"documentId": id}), &format!("deleted document {id}"));
            Ok(())
        }
    }
}

/// Prints references unchanged, because custom properties can have any name.
fn print_json(data: Value) {
    if json::is_requested() { json::print_verbatim(data) } else { output::write_line(&data.to_string()) }
}

/// A query string with the parameters that are set.
fn query(parameters: [(&str, Option<&str>); 2]) -> String {
    let pairs =
        parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", in_query(value?))));
    pairs.collect::<Vec<_>>().join("&")
}

fn media_type(path: &Path) -> &'static str {
    match path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase().as_str() {
        "pdf" => "application/pdf",
        "json" => "application/json",
        "xml" => "application/xml",
        "zip" => "application/zip",
        "txt" => "text/plain",
        "csv" => "text/csv",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        _ => "application/octet-stream",
    }
}

impl Upload {
    fn run(&self) -> Result<(), CliError> {
        let limit = tidemill_broker::config::DOCUMENT_BYTES_MAX;
        let content = files::read_start(&self.file, limit + 1)?;
        if content.len() as u64 > limit {
            let message =
                format!("{} is larger than {limit} bytes, which no broker accepts", self.file.display());
            return Err(CliError::invalid(message));
        }
        let metadata = json!({
            "fileName": self.file.file_name().map(|name| name.to_string_lossy()),
            "contentType": self.content_type.as_deref().unwrap_or(media_type(&self.file)),
            "expiresAt": self.expires_at,
        });
        let boundary = format!("tidemill-{:016x}", RandomState::new().hash_one(&self.file));
        let part =
            |name: &str| format!("--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n");
        let (start, end) = (
            format!("{}{metadata}\r\n{}", part("metadata"), part("file")),
            format!("\r\n--{boundary}--\r\n"),
        );
        let body = [start.as_bytes(), &content[..], end.as_bytes()].concat();
        let query = query([("documentId", self.id.as_deref()), ("storeId", self.store_id.as_deref())]);
        let content_type = format!("multipart/form-data; boundary={boundary}");
        let reference = self.connection.post_bytes(&format!("/v2/documents?{query}"), &content_type, body)?;
        print_json(reference);
        Ok(())
    }
}

impl Target {
    fn reference(&self) -> Result<DocumentReference, CliError> {
        let text = match self.document.strip_prefix('@').map(Path::new) {
            Some(path) => fs::read_to_string(path).map_err(files::failed("read", path))?,
            None if self.document.starts_with('{') => self.document.clone(),
            None => {
                return Ok(DocumentReference { document_id: self.document.clone(), ..Default::default() });
            }
        };
        let parsed: Value = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .map_err(|error| CliError::invalid(format!("the reference is not valid JSON: {error}")))?;
        // `upload --output json` prints the reference in an envelope.
        let mut reference = parsed.get("data").unwrap_or(&parsed).clone();
        // Other programs may write other metadata, or null for a missing field.
        reference.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| value.is_string()));
        serde_json::from_value(reference)
            .map_err(|error| CliError::invalid(format!("the reference is invalid: {error}")))
    }

    /// The document's id, and the path of a request for it.
    fn path(&self, suffix: &str, hash: Option<&str>) -> Result<(String, String), CliError> {
        let reference = self.reference()?;
        let [id, store_id, content_hash] =
            [&reference.document_id, &reference.store_id, &reference.content_hash]
                .map(|it| Some(it.as_str()).filter(|it| !it.is_empty()));
        let id = id.ok_or_else(|| CliError::invalid("the reference has no documentId"))?;
        let query = query([
            ("storeId", self.store_id.as_deref().or(store_id)),
            ("contentHash", hash.or(content_hash)),
        ]);
        Ok((id.to_owned(), format!("/v2/documents/{}{suffix}?{query}", in_query(id))))
    }
}

impl Download {
    fn run(&self) -> Result<(), CliError> {
        let is_piped = self.file == Path::new("-");
        if is_piped && json::is_requested() {
            return Err(CliError::invalid("JSON output requires a file to write to"));
        }
        let (id, path) = self.target.path("", self.hash.as_deref())?;
        let content = self.target.connection.get_bytes(&path)?;
        if is_piped {
            let mut out = std::io::stdout().lock();
            let written = out.write_all(&content).and_then(|()| out.flush());
            return written.map_err(CliError::failed("cannot write to standard output"));
        }
        let has_content = fs::metadata(&self.file).is_ok_and(|it| it.is_file() && it.len() > 0);
        if has_content && !self.yes && files::read_start(&self.file, content.len() as u64 + 1)? != content {
            confirm_deletion(&format!("the current content of {}", self.file.display()))?;
        }
        fs::write(&self.file, &content).map_err(files::failed("write", &self.file))?;
        let (file, size) = (self.file.to_string_lossy(), content.len());
        output::result(
            json!({"documentId": id, "file": file, "size": size}),
            &format!("wrote {size} bytes to {file}"),
        );
        Ok(())
    }
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let (mut references, mut after) = (Vec::new(), Some(String::new()));
    while let Some(cursor) = after {
        let path = format!("/documents?after={}", in_query(&cursor));
        let page: DocumentPage = connection.request_json(Method::GET, &path, String::new())?;
        references.extend(page.documents);
        after = page.next;
    }
    if json::is_requested() {
        print_json(json!({"items": references}));
        return Ok(());
    }
    output::table_of!(&references, |it| "DOCUMENT": it.document_id, "STORE": it.store_id, "FILE": it.metadata.file_name,
        "BYTES": it.metadata.size, "EXPIRES": it.metadata.expires_at);
    Ok(())
}
