//! A property of a BPMN element: an `=expression` or a static value.

use crate::PropertyError;
use crate::graph::TimerKind;
use crate::limits::STATIC_BUSINESS_ID_CHARS_MAX;
use std::fmt;
use std::sync::Arc;
use tidemill_feel::budget;
use tidemill_feel::{Environment, Evaluator, NoVariables, Property, unexpected_type_message, with_warnings};

/// A property as written in the model, and its parsed form. Clones are cheap.
#[derive(Clone)]
pub struct PropertyText {
    source: Arc<str>,
    parsed: Result<Arc<Property>, Arc<str>>,
}

impl PropertyText {
    /// Parses a property.
    pub fn new(source: &str) -> Self {
        budget::spend(4);
        budget::allocate(2 * source.len());
        let parsed = Property::parse(source).map(Arc::new).map_err(|error| error.to_string().into());
        Self { source: source.into(), parsed }
    }

    /// The text, including a leading `=`.
    pub fn source(&self) -> &Arc<str> {
        &self.source
    }

    /// The parsed property.
    ///
    /// # Errors
    /// The syntax error of an invalid expression. Deployment only rejects those that Zeebe rejects, too.
    pub fn property(&self) -> Result<&Property, &str> {
        self.parsed.as_deref().map_err(|error| &**error)
    }

    /// A shared reference to the parsed property.
    ///
    /// # Errors
    /// See [`Self::property`].
    pub fn shared(&self) -> Result<Arc<Property>, Arc<str>> {
        self.parsed.clone()
    }

    /// Whether the text is an expression: it starts with `=` and is longer than that.
    pub fn is_expression(&self) -> bool {
        self.source.len() > 1 && self.source.starts_with('=')
    }

    /// The expression without its `=`; `None` for a static value.
    pub fn expression(&self) -> Option<&str> {
        self.source.strip_prefix('=').filter(|expression| !expression.is_empty())
    }

    /// The static value; `None` for an expression.
    pub fn static_value(&self) -> Option<&Arc<str>> {
        if self.is_expression() { None } else { Some(&self.source) }
    }

    /// The names of the variables that an expression refers to. Of a path, this is its first name.
    pub fn variable_names(&self) -> impl Iterator<Item = &str> {
        let expression = self.property().ok().and_then(Property::as_expression);
        expression.into_iter().flat_map(|expression| expression.references())
    }

    /// The error that makes a deployment fail: a syntax error, or a doubled `=`. Processes that were deployed before
    /// this check may have the latter.
    pub fn expression_error(&self) -> Option<String> {
        match &self.parsed {
            Ok(property) => property.lone_equality().map(|error| error.to_string()),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Why the property cannot be a business id: an invalid expression, or a static text that is too long.
    pub fn business_id_error(&self) -> Option<String> {
        let length = self.static_value().map_or(0, |text| text.chars().count());
        if length > STATIC_BUSINESS_ID_CHARS_MAX {
            return Some(format!(
                "Attribute 'businessId' has {length} characters, but must have at most {STATIC_BUSINESS_ID_CHARS_MAX}"
            ));
        }
        self.expression_error()
    }

    /// Whether the property is an expression that reads the `camunda` context, which only a broker can provide.
    pub fn reads_camunda_context(&self) -> bool {
        let expression = self.property().ok().and_then(Property::as_expression);
        expression.is_some_and(|expression| expression.references().any(|name| name == "camunda"))
    }

    /// The string value of a static text, or of an expression that needs no variables.
    ///
    /// # Errors
    /// The actual type, or why the evaluation fails.
    pub fn constant_string(&self) -> Result<Arc<str>, PropertyError> {
        if let Some(text) = self.static_value() {
            return Ok(text.clone());
        }
        let property = self.property().map_err(|error| PropertyError::Invalid(error.to_owned()))?;
        let mut evaluator = Evaluator::new();
        let value = property.evaluate(&mut evaluator, &NoVariables, &Environment::default());
        let value = value.map_err(|failure| PropertyError::Evaluation(failure.to_string()))?;
        match value.as_str() {
            Some(text) => Ok(text.into()),
            None => Err(PropertyError::WrongType(value.kind().to_string())),
        }
    }

    /// Checks that the property is a valid timer without any variables. The clock may affect the value, but not its
    /// type.
    ///
    /// # Errors
    /// The expected and the actual value.
    pub(crate) fn constant_timer(&self, kind: TimerKind) -> Result<(), String> {
        let property = self.property().map_err(str::to_owned)?;
        let mut evaluator = Evaluator::new();
        let value = property.evaluate(&mut evaluator, &NoVariables, &Environment::default());
        let value = value.map_err(|failure| failure.to_string())?;
        if let Some(text) = value.as_str() {
            return crate::timer::parse(kind, text).map(|_| ()).map_err(|error| error.to_string());
        }
        let expected = kind.result_types();
        let found = value.kind();
        if expected.contains(&found) {
            return Ok(());
        }
        let message = unexpected_type_message(property.source(), expected, found);
        Err(with_warnings(&message, evaluator.warnings()))
    }
}

impl PartialEq for PropertyText {
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Eq for PropertyText {}

impl fmt::Debug for PropertyText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PropertyText({:?})", self.source)
    }
}
