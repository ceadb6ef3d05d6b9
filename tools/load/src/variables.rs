//! The variables of an instance: an order or the user's JSON object, with a unique `bench_id` in front.

use std::borrow::Cow;
use std::io::Read;
use std::path::Path;

use tidemill_model::encoding;

use super::LoadError;
use super::order::{self, Order};

/// The JSON text around the number of the instance.
#[derive(Clone, Debug, Default)]
pub struct Variables {
    /// A prefix that is unique over runs, so that messages of this run do not correlate with instances of earlier ones.
    id_prefix: String,
    /// The rest of the object, with its closing brace.
    rest: String,
    /// If there are orders, they replace `rest`.
    orders: &'static [Order],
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
        Ok(Self { id_prefix: format!("{run:x}-"), rest, orders: &[] })
    }

    /// The variables of the order workload.
    pub fn of_orders(run: u64) -> Self {
        Self { id_prefix: format!("{run:x}-"), rest: String::new(), orders: order::orders() }
    }

    fn order(&self, number: u64) -> Option<&Order> {
        self.orders.get((number as usize).checked_rem(self.orders.len())?)
    }

    /// A pattern that matches the JSON value of `bench_id` in all instances of this run.
    pub fn id_pattern(&self) -> String {
        format!("\"{}*", self.id_prefix)
    }

    /// The JSON of instance `number`.
    pub fn of(&self, number: u64) -> String {
        let (comma, rest) =
            self.order(number).map_or(("", &*self.rest), |order| (",", &order.variables[1..]));
        ["{\"bench_id\":\"", &self.id_prefix, &number.to_string(), "\"", comma, rest].concat()
    }

    /// Describes how the result of instance `number` differs from the expected one. Only orders have a result.
    pub fn mismatch(&self, number: u64, result: &str) -> Option<String> {
        let receipt = &self.order(number)?.receipt;
        let expected = format!("{}{number}{receipt}", self.id_prefix);
        let found: serde_json::Value = serde_json::from_str(result).unwrap_or_default();
        (found[order::RESULT_VARIABLE] != expected)
            .then(|| format!("expected the receipt {expected}, but got {result}"))
    }

    /// Like [`Self::mismatch`], for the instance that the receipt itself names. Orders of other runs are ignored.
    pub fn receipt_mismatch(&self, result: &str) -> Option<String> {
        let (_, rest) = result.split_once(&self.id_prefix)?;
        self.mismatch(rest.split('/').next()?.parse().ok()?, result)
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
    fn an_order_accepts_only_its_own_receipt() {
        let variables = Variables::of_orders(255);
        let result = format!(r#"{{"receipt":"ff-7{}"}}"#, order::orders()[7].receipt);
        assert_eq!((variables.mismatch(7, &result), variables.receipt_mismatch(&result)), (None, None));
        assert!(variables.receipt_mismatch(&result.replace("ff-7", "ff-8")).is_some());
        for (number, result) in [(8, &*result), (1_007, &result), (7, "{}"), (7, "")] {
            assert!(variables.mismatch(number, result).is_some(), "{number} {result}");
        }
    }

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
