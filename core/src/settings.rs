//! Declares settings that come from flags, environment variables and the configuration file.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::{Error, IntoDeserializer, value};
use serde::{Deserialize, Deserializer};

/// Whether the brokers of a cluster may differ in a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Each broker has its own value.
    Machine,
    /// All brokers must use the same value.
    Cluster,
}

/// The facts about a setting that its flag does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    /// The key in the configuration file.
    pub name: String,
    /// The scope.
    pub scope: Scope,
    /// Whether an isolated copy ignores it.
    pub is_off_in_isolation: bool,
    /// The default as text; empty if there is none, or if it is computed.
    pub default: &'static str,
}

/// Declares a struct of settings. The calling crate must depend on clap and serde.
///
/// An entry `machine kept grpc_addr: Address = "127.0.0.1:26500"` declares:
///
/// - the flag `--grpc-addr`, the variable `TIDEMILL_GRPC_ADDR` and the key `grpc-addr` in the file;
/// - the help text, which is the doc comment followed by the default;
/// - the field `grpc_addr`, which is `None` unless the setting was given;
/// - the method `grpc_addr()`, which returns the value or the default;
/// - its [`Scope`], `machine` or `cluster`, which `declarations()` returns;
/// - whether `isolated()` leaves it `kept`, or turns it `off` because it would reach beyond the data directory.
///
/// A default is written as in the file. If it has to be computed, omit it, and end the first paragraph of the doc comment with
/// `[default: ...]`. A `bool` can be given without a value, and a `Vec` is separated by commas.
///
/// An entry `machine kept name as Type` is an ordinary field whose type has an `or` method. With `nested` in place of the
/// scope, the type is another struct of settings, whose entries have their own scopes.
#[macro_export]
macro_rules! settings {
    (@declare nested kept $name:ident [] $other:ty) => { <$other>::declarations() };
    (@declare $scope:ident $isolation:ident $name:ident [$($default:literal)?] $($other:ty)?) => {
        [$crate::settings::Declaration {
            name: stringify!($name).replace('_', "-"),
            scope: $crate::settings!(@scope $scope),
            is_off_in_isolation: $crate::settings!(@is_off $isolation),
            default: concat!($($default)?),
        }]
    };
    (@is_off kept) => { false };
    (@is_off off) => { true };
    (@isolate nested kept $value:expr) => { $value.isolated() };
    (@isolate $scope:ident kept $value:expr) => { $value };
    (@isolate $scope:ident off $value:expr) => { None };
    (@scope machine) => { $crate::settings::Scope::Machine };
    (@scope cluster) => { $crate::settings::Scope::Cluster };
    (
        $(#[$attribute:meta])*
        pub struct $settings:ident {
            $(
                $(#[$field_attribute:meta])*
                $scope:ident $isolation:ident $name:ident $(: $value:ty $(= $default:literal)?)? $(as $other:ty)?,
            )*
        }
    ) => {
        #[derive(clap::Args, Clone, Debug, Default, serde::Deserialize, serde::Serialize)]
        #[serde(rename_all = "kebab-case")]
        $(#[$attribute])*
        pub struct $settings {
            $(
                $(#[$field_attribute])*
                $(#[arg(long, setting = concat!($(" [default: ", $default, "]")?))] pub $name: Option<$value>)?
                $(pub $name: $other)?,
            )*
        }

        impl $settings {
            /// All settings, including nested ones.
            pub fn declarations() -> Vec<$crate::settings::Declaration> {
                let mut all = Vec::new();
                $(all.extend($crate::settings!(@declare $scope $isolation $name [$($($default)?)?] $($other)?));)*
                all
            }

            /// The settings of an isolated copy, which may have been started with those of its original.
            #[must_use]
            pub fn isolated(self) -> Self {
                Self { $($name: $crate::settings!(@isolate $scope $isolation self.$name),)* }
            }

            /// Takes the settings that were not given from `fallback`.
            #[must_use]
            pub fn or(self, fallback: Self) -> Self {
                Self { $($name: self.$name.or(fallback.$name),)* }
            }

            $($($(
                #[doc = concat!("The value of `", stringify!($name), "`, by default `", $default, "`.")]
                pub fn $name(&self) -> $value {
                    self.$name.clone().unwrap_or_else(|| $crate::settings::parse_default($default))
                }
            )?)?)*
        }

        /// clap's derive calls this for the attribute `setting`.
        trait SettingArg {
            fn setting(self, default: &str) -> Self;
        }

        impl SettingArg for clap::Arg {
            fn setting(mut self, default: &str) -> Self {
                let with_default = |help: &clap::builder::StyledStr| match help.to_string() {
                    text if text.contains("\n\n") => text.replacen("\n\n", &format!("{default}\n\n"), 1),
                    text => text + default,
                };
                if let Some(help) = self.get_help().map(with_default) {
                    self = self.help(help);
                }
                if let Some(help) = self.get_long_help().map(with_default) {
                    self = self.long_help(help);
                }
                if self.get_value_parser().type_id() == std::any::TypeId::of::<bool>() {
                    self = self.num_args(0..=1).default_missing_value("true");
                }
                if matches!(self.get_action(), clap::ArgAction::Append) {
                    self = self.value_delimiter(',');
                }
                let variable = format!("TIDEMILL_{}", self.get_id().as_str().to_uppercase());
                self.env(variable)
            }
        }

        #[test]
        fn the_defaults_are_valid() {
            let settings = $settings::default();
            $($($(let _ = ($default, settings.$name());)?)?)*
        }
    };
}

/// Converts a default in [`settings!`] to the setting's type.
#[doc(hidden)]
pub fn parse_default<'de, T: Deserialize<'de>>(default: impl IntoDeserializer<'de, value::Error>) -> T {
    T::deserialize(default.into_deserializer()).expect("the declared default is valid")
}

/// Deserializes a string with `FromStr`, so that the file accepts the same text as a flag.
///
/// # Errors
/// The value is not a string, or cannot be parsed.
pub fn from_text<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(|error| Error::custom(format!("'{text}': {error}")))
}
