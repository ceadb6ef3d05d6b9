//! Variables that the history must not show.

/// What the history does with a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// Name and value.
    Whole,
    /// The name alone.
    Masked,
    /// Nothing.
    LeftOut,
}

/// Names of variables that are masked or left out; `*` at the end of a name stands for any rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Masks {
    /// Their values are not kept.
    pub masked: Vec<String>,
    /// They are not kept at all.
    pub left_out: Vec<String>,
}

/// The value of a masked variable, as JSON.
pub const MASKED_VALUE: &str = "\"***\"";

impl Masks {
    /// Whether everything is shown.
    pub fn is_empty(&self) -> bool {
        self.masked.is_empty() && self.left_out.is_empty()
    }

    /// What is done with the variable of this name.
    pub fn of(&self, name: &str) -> Shown {
        let is_named = |names: &[String]| {
            names.iter().any(|pattern| match pattern.strip_suffix('*') {
                Some(start) => name.starts_with(start),
                None => name == pattern,
            })
        };
        if is_named(&self.left_out) {
            Shown::LeftOut
        } else if is_named(&self.masked) {
            Shown::Masked
        } else {
            Shown::Whole
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_beginnings_are_masked() {
        let masks = Masks { masked: vec!["iban".into(), "card*".into()], left_out: vec!["secret*".into()] };
        let shown = ["iban", "iban2", "cardNumber", "secret", "mysecret"].map(|name| masks.of(name));
        assert_eq!(shown, [Shown::Masked, Shown::Whole, Shown::Masked, Shown::LeftOut, Shown::Whole]);
    }
}
