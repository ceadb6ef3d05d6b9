//! Lets the owner of an engine compile large models on another thread.
//!
//! - A large deployment is parsed before it is processed, which needs no state.
//! - Work that needs a large model that is not cached is abandoned, like work that needs a spilled row. It is repeated
//!   when the model is compiled.
//!
//! The records do not depend on where a model was compiled.

use tidemill_record::print::check_value;
use tidemill_record::value::{DeploymentValue, Value};
use tidemill_record::{DeploymentIntent, ValueType};

use super::Engine;
use crate::command::Command;
use crate::definition::{CompiledModel, ModelSource};
use crate::deployment::{ParsedDeployment, read_all, read_distributed};
use crate::processor::deployment_create::{is_distributed, is_known};

impl Engine {
    /// Sets whether work that needs to compile a large model is abandoned. Initially it is not.
    #[inline]
    pub fn defer_compilation(&mut self, defers: bool) {
        self.definitions.inline_bytes_max =
            if defers { self.config.inline_model_bytes_max } else { usize::MAX };
    }

    /// The resource of the process definition or decision requirements with this key.
    pub fn model_source(&self, key: i64) -> Option<ModelSource> {
        ModelSource::of(&self.state, key)
    }

    /// Allows the cache to evict the model from [`Self::insert_model`].
    #[inline]
    pub fn unpin_model(&mut self) {
        self.definitions.unpin();
    }

    /// Adds a model to the cache, and pins it there.
    pub fn insert_model(&mut self, model: CompiledModel) {
        self.definitions.insert(&self.state, model);
    }

    /// Whether a command is a large deployment.
    #[inline]
    pub fn is_large_deployment(&self, command: &Command<'_>) -> bool {
        command.value_type == ValueType::Deployment
            && command.intent == DeploymentIntent::Create.into()
            && command.value.len() > self.config.inline_model_bytes_max
    }

    /// Whether a command should wait for the result of [`Self::deployment_parser`].
    #[inline]
    pub fn needs_parsing(&self, command: &Command<'_>) -> bool {
        let definitions = &self.definitions;
        self.is_large_deployment(command)
            && definitions.inline_bytes_max != usize::MAX
            && definitions.deployment.is_none()
            && !self.is_resent(command)
    }

    /// A resent deployment must not wait. A deletion could overtake it, and it would then create the resource again.
    fn is_resent(&self, command: &Command<'_>) -> bool {
        is_distributed(command.key, self.config.partition_id)
            && check_value(ValueType::Deployment, command.value).is_ok()
            && DeploymentValue::take(command.value).is_ok_and(|value| is_known(&self.state, &value))
    }

    /// Returns a function that parses a deployment on any thread. Its result is `None` for a malformed command.
    pub fn deployment_parser(
        &self,
        command: &Command<'_>,
    ) -> impl FnOnce() -> Option<ParsedDeployment> + Send + use<> {
        let is_distributed = is_distributed(command.key, self.config.partition_id);
        let (bytes, free_bytes) = (command.value.to_vec(), self.memory_limits.free_bytes);
        move || {
            check_value(ValueType::Deployment, &bytes).ok()?;
            let value = DeploymentValue::take(&bytes).ok()?;
            Some(if is_distributed { read_distributed(&value) } else { read_all(&value, free_bytes) })
        }
    }
}
