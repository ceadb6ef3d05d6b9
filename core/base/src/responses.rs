//! Declares the JSON documents that brokers send, with their schemas for the OpenAPI document.

use std::collections::BTreeMap;

/// Declares structs with public fields. The first attribute applies to all of them. The fields after `+` are omitted if they
/// are empty, and all others are always present.
///
/// ```text
/// responses! {
///     #![serde(rename_all = "camelCase")]
///     Topic { name: String, tenant: Option<String> } + { warnings: Vec<String> }
/// }
/// ```
#[macro_export]
macro_rules! responses {
    (#![$shared:meta] $(
        $(#[$attribute:meta])* $name:ident { $($(#[$field_attribute:meta])* $field:ident: $type:ty),* $(,)? }
        $(+ { $($(#[$optional_attribute:meta])* $optional:ident: $optional_type:ty),* $(,)? })?
    )*) => {$(
        #[derive(Clone, Debug, Default, serde::Deserialize, serde::Serialize, utoipa::ToSchema)]
        #[$shared]
        #[allow(missing_docs, reason = "only what the name does not explain has a comment")]
        $(#[$attribute])*
        pub struct $name {
            $(#[schema(required = true)] $(#[$field_attribute])* pub $field: $type,)*
            $($(
                #[serde(default, skip_serializing_if = "Omissible::is_omitted")]
                #[schema(nullable = false)]
                $(#[$optional_attribute])*
                pub $optional: $optional_type,
            )*)?
        }
    )*};
}

/// A field that [`responses!`] omits if it is empty. The module that uses the macro must import it.
pub trait Omissible {
    /// Whether the value is empty.
    fn is_omitted(&self) -> bool;
}

impl<T> Omissible for Option<T> {
    fn is_omitted(&self) -> bool {
        self.is_none()
    }
}

impl<T> Omissible for Vec<T> {
    fn is_omitted(&self) -> bool {
        self.is_empty()
    }
}

impl<K, V> Omissible for BTreeMap<K, V> {
    fn is_omitted(&self) -> bool {
        self.is_empty()
    }
}

impl Omissible for bool {
    fn is_omitted(&self) -> bool {
        !self
    }
}
