//! The work of the service tasks. Each job receives all variables, as with the default settings of a client.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::checksum;
use crate::calls::JobVariables;

/// The message to publish after a job.
#[derive(Debug)]
pub struct Payment {
    pub correlation_key: String,
    pub variables: String,
}

#[derive(Deserialize)]
struct Item<'a> {
    warehouse: &'a str,
    quantity: u16,
    cents: u16,
    grams: u16,
}

#[derive(Deserialize)]
struct Customer<'a> {
    tier: &'a str,
    risk: u64,
}

struct Input<'a>(BTreeMap<&'a str, &'a RawValue>);

impl<'a> Input<'a> {
    fn raw(&self, name: &str) -> Result<&'a str, String> {
        self.0.get(name).map(|value| value.get()).ok_or_else(|| format!("the variable {name} is missing"))
    }

    fn get<T: Deserialize<'a>>(&self, name: &str) -> Result<T, String> {
        serde_json::from_str(self.raw(name)?)
            .map_err(|error| format!("the variable {name} is invalid: {error}"))
    }

    fn sum_of_items(&self, per_unit: impl Fn(&Item<'_>) -> u16) -> Result<u64, String> {
        let items: Vec<Item<'_>> = self.get("items")?;
        Ok(items.iter().map(|item| u64::from(item.quantity) * u64::from(per_unit(item))).sum())
    }

    fn checksum(&self) -> Result<u32, String> {
        Ok(checksum([self.raw("customer")?, self.raw("items")?, self.raw("delivery")?, self.raw("notes")?]))
    }
}

/// Returns the variables that complete a job, and the message that follows it.
///
/// # Errors
/// A variable that the task needs is missing or invalid.
pub(crate) fn perform(
    element_id: &str,
    variables: JobVariables<'_>,
) -> Result<(String, Option<Payment>), String> {
    let input = Input(match variables {
        JobVariables::Text(text) => {
            serde_json::from_str(text).map_err(|error| format!("invalid variables: {error}"))?
        }
        JobVariables::Parsed(variables) => variables,
    });
    let (text, number) = (|name| input.get::<&str>(name), |name| input.get::<i32>(name).map(i64::from));
    let mut payment = None;
    let output = match element_id {
        "validate" => {
            json!({"total": input.sum_of_items(|item| item.cents)?, "tier": input.get::<Customer<'_>>("customer")?.tier})
        }
        "screen" => json!({"risk": input.get::<Customer<'_>>("customer")?.risk}),
        "charge" => {
            let amount = number("total")? * (100 - number("discount")?) / 100;
            let variables = json!({"paid": amount}).to_string();
            payment = Some(Payment { correlation_key: text("bench_id")?.to_owned(), variables });
            json!({"amount": amount})
        }
        "pack" => {
            let warehouse = text("warehouse")?;
            json!({warehouse: input.sum_of_items(|item| if item.warehouse == warehouse { item.grams } else { 0 })?})
        }
        "label" => json!({"label": format!("{}-{}-{}", number("north")?, number("south")?, number("west")?)}),
        "dispatch" => json!({"tracking": format!("{}/{}", text("label")?, input.checksum()?)}),
        "invoice" => {
            json!({"invoice": format!("{}/{}/{}", text("bench_id")?, number("paid")?, number("risk")?)})
        }
        "notify" => {
            json!({"receipt": format!("{}/{}/{}", text("invoice")?, text("tracking")?, input.checksum()?)})
        }
        _ => return Err("the order process has no such task".to_owned()),
    };
    Ok((output.to_string(), payment))
}
