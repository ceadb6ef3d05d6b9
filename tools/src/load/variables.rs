//! The variables of an instance: the user's JSON object with a unique `bench_id` in front.

use std::borrow::Cow;
use std::io::Read;
use std::path::Path;

use tidemill_model::encoding;

use super::LoadError;

/// The JSON text around the number of the instance.
#[derive(Clone, Debug)]
pub struct Variables {
    /// A prefix that is unique over runs, so that messages of this run do not correlate with instances of earlier ones.
    prefix: String,
    /// The rest of the object, with its closing brace.
    rest: String,
}

impl Variables {
    /// Reads the file from the options, or uses an empty object.
    ///
    /// # Errors
    /// The file is unreadable or not a JSON object.
    pub fn new(file: Option<&Path>, run: u64) -> Result<Self, LoadError> {
        let rest = match file {
            None => "}".to_owned(),
            Some(path) => {
                let text = read(path)?;
                let object: serde_json::Map<_, _> =
                    serde_json::from_str(&text).map_err(|error| LoadError::file(path, &error))?;
                let text = serde_json::Value::Object(object).to_string();
                if text == "{}" { "}".to_owned() } else { format!(",{}", &text[1..]) }
            }
        };
        Ok(Self { prefix: format!("{{\"bench_id\":\"{run:x}-"), rest })
    }

    /// A pattern that matches the JSON value of `bench_id` in all instances of this run.
    pub fn id_pattern(&self) -> String {
        format!("{}*", self.prefix.split_once(':').expect("the prefix has the name").1)
    }

    /// The JSON of instance `number`.
    pub fn of(&self, number: u64) -> String {
        let mut text = String::with_capacity(self.prefix.len() + self.rest.len() + 21);
        text.push_str(&self.prefix);
        text.push_str(&number.to_string());
        text.push('"');
        text.push_str(&self.rest);
        text
    }
}

/// Reads a file. `-` is stdin, and an `@` before a name is accepted as in other verbs.
fn read(path: &Path) -> Result<String, LoadError> {
    let given = path.to_str().unwrap_or_default();
    let bytes = match given.strip_prefix('@') {
        _ if given == "-" => {
            let mut bytes = Vec::new();
            std::io::stdin().read_to_end(&mut bytes).map(|_| bytes)
        }
        Some(rest) if !path.exists() => std::fs::read(rest),
        _ => std::fs::read(path),
    };
    let bytes = bytes.map_err(|error| LoadError::file(path, &error))?;
    encoding::decode(&bytes).map(Cow::into_owned).map_err(|error| LoadError::file(path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_comes_first() {
        assert_eq!(Variables::new(None, 255).unwrap().of(7), "{\"bench_id\":\"ff-7\"}");
        let path = std::env::temp_dir().join(format!("tidemill-variables-{}.json", std::process::id()));
        std::fs::write(&path, "{\"a\": [1, 2]}").unwrap();
        assert_eq!(Variables::new(Some(&path), 1).unwrap().of(0), "{\"bench_id\":\"1-0\",\"a\":[1,2]}");
        let utf_16: Vec<u8> = "\u{feff}{\"a\": 1}".encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&path, utf_16).unwrap();
        assert_eq!(Variables::new(Some(&path), 1).unwrap().of(0), "{\"bench_id\":\"1-0\",\"a\":1}");
        std::fs::write(&path, "[1]").unwrap();
        assert!(Variables::new(Some(&path), 1).is_err());
        std::fs::remove_file(&path).unwrap();
    }
}
