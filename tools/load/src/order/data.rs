//! Generates the orders. They are the same in every run.

use std::sync::LazyLock;

use serde::Serialize;
use serde_json::{Value, json};
use tidemill_core::random::Random;

use super::{WAREHOUSES, checksum};

/// An order repeats only after 11 MB of other orders, which is beyond the window of a fast compressor.
const ORDER_COUNT: usize = 1_000;
const ITEM_COUNT: usize = 18;
const VOCABULARY_SIZE: usize = 4_096;

/// The input and the expected output of an instance.
#[derive(Debug, Serialize)]
pub struct Order {
    /// A JSON object with all variables except `bench_id`.
    pub variables: String,
    /// The expected value of `receipt`, after the instance's `bench_id`.
    pub receipt: String,
}

/// The orders through which a run cycles.
pub fn orders() -> &'static [Order] {
    static ORDERS: LazyLock<Vec<Order>> = LazyLock::new(|| {
        let mut generator = Generator { random: Random::new(1), vocabulary: Vec::new() };
        generator.vocabulary = (0..VOCABULARY_SIZE).map(|_| generator.word()).collect();
        (0..ORDER_COUNT).map(|_| generator.order()).collect()
    });
    &ORDERS
}

struct Generator {
    random: Random,
    vocabulary: Vec<String>,
}

impl Generator {
    fn number(&mut self, low: u64, high: u64) -> u64 {
        low + self.random.below(high - low + 1)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len() as u64) as usize]
    }

    fn word(&mut self) -> String {
        let letters: [&[u8]; 2] = [b"bcdfghklmnprstvw", b"aeiou"];
        (0..self.number(3, 9) as usize).map(|at| char::from(self.pick(letters[at % 2]))).collect()
    }

    /// As in natural language, a few words are frequent and most are rare.
    fn text(&mut self, word_count: usize) -> String {
        let mut text = String::with_capacity(word_count * 10);
        for _ in 0..word_count {
            let rank_max = VOCABULARY_SIZE as u64 >> self.random.below(8);
            text.push_str(&self.vocabulary[self.random.below(rank_max) as usize]);
            text.push(' ');
        }
        text.pop();
        text
    }

    fn id(&mut self) -> String {
        format!("{:012x}{:012x}", self.random.below(1 << 48), self.random.below(1 << 48))
    }

    fn time(&mut self) -> String {
        let [month, day, hour, minute, second] = [12, 28, 23, 59, 59].map(|high| self.number(1, high));
        format!("2026-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
    }

    /// Never a whole number, for which JSON has several notations.
    fn decimal(&mut self, high: u64) -> f64 {
        (self.number(5, high * 50) * 2 + 1) as f64 / 100.0
    }

    fn address(&mut self) -> Value {
        json!({
            "street": self.text(2), "number": self.number(1, 250), "zip": self.number(10_000, 99_999).to_string(),
            "city": self.pick(&["Köln", "Lyon", "Malmö", "Porto", "Kraków", "Utrecht"]),
            "location": {"lat": self.decimal(60), "lon": self.decimal(30)},
        })
    }

    fn item(&mut self, warehouse: &str, [quantity, cents, grams]: [u64; 3]) -> Value {
        json!({
            "sku": self.id(), "name": self.text(3), "description": self.text(20), "warehouse": warehouse,
            "quantity": quantity, "cents": cents, "grams": grams, "taxRate": self.pick(&[0.07, 0.19]),
            "size": {"width": self.decimal(80), "height": self.decimal(80), "depth": self.decimal(80)},
            "tags": [self.text(1), self.text(1), self.text(1)], "giftWrap": self.pick(&[true, false]), "coupon": null,
        })
    }

    fn order(&mut self) -> Order {
        let (mut total, mut weights, mut items) = (0, [0; WAREHOUSES.len()], Vec::new());
        for at in (0..WAREHOUSES.len()).cycle().take(ITEM_COUNT) {
            let [quantity, cents, grams] =
                [self.number(1, 5), self.number(99, 22_000), self.number(20, 4_000)];
            total += quantity * cents;
            weights[at] += quantity * grams;
            items.push(self.item(WAREHOUSES[at], [quantity, cents, grams]));
        }
        let (tier, risk) = (self.pick(&["gold", "silver", "standard"]), self.number(0, 99));
        let purchases: Vec<Value> = (0..12)
            .map(|_| json!({"id": self.id(), "at": self.time(), "cents": self.number(500, 900_000)}))
            .collect();
        let customer = json!({
            "id": self.id(), "name": self.text(2), "email": format!("{}@example.com", self.text(1)), "tier": tier,
            "risk": risk, "billingAddress": self.address(), "purchases": purchases,
        });
        let delivery =
            json!({"address": self.address(), "notBefore": self.time(), "instructions": self.text(45)});
        let note = |_| {
            let text = format!("{}\n\"{}\"", self.text(50), self.text(6));
            json!({"author": self.text(2), "at": self.time(), "text": text})
        };
        let notes = (0..4).map(note).collect();
        let documents = [customer, Value::Array(items), delivery, notes].map(|value| value.to_string());
        let sum = checksum(documents.iter().map(String::as_str));
        let ([customer, items, delivery, notes], [north, south, west]) = (documents, weights);
        let paid = total * (100 - discount(tier, total)) / 100;
        Order {
            variables: format!(
                r#"{{"customer":{customer},"items":{items},"delivery":{delivery},"notes":{notes},"warehouses":{}}}"#,
                json!(WAREHOUSES)
            ),
            receipt: format!("/{paid}/{risk}/{north}-{south}-{west}/{sum}/{sum}"),
        }
    }
}

/// The rules of `discount.dmn`.
fn discount(tier: &str, total: u64) -> u64 {
    match (tier, total) {
        ("gold", 600_000..) => 15,
        ("gold", _) => 10,
        ("silver", 600_000..) => 7,
        ("silver", _) => 5,
        (_, 700_000..) => 2,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn orders_differ_and_have_11_kb() {
        let mean = orders().iter().map(|order| order.variables.len()).sum::<usize>() / ORDER_COUNT;
        assert!((11_000..11_500).contains(&mean), "{mean}");
        assert_eq!(orders().iter().map(|order| &order.receipt).collect::<HashSet<_>>().len(), ORDER_COUNT);
    }
}
