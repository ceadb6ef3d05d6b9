//! Checks whether a caller who loses a tenant can gain the default one.

use tidemill_broker::config::Config;

use super::Finding;

const ADVICE: &str = "a caller whose token loses its group can gain the default tenant; assign <default> to those who \
                      need it, and run `tidemill config set default-tenant-fallback false`";
const SETTING: &str = "default-tenant-fallback";

/// `None` without authentication, or if there is only the default tenant.
pub(super) fn examine(config: &Config) -> Option<Finding> {
    if config.security.logins.is_none() || !config.settings.has_several_tenants() {
        return None;
    }
    let record =
        tidemill_directory::stored_identity(&config.data_dir).and_then(|it| it.bootstrap).unwrap_or_default();
    let given = config.settings.shared.default_tenant_fallback.map(|it| it.to_string());
    let stored = record.settings.as_ref().and_then(|it| it.inherited.get(SETTING));
    let is_on =
        record.overrides.get(SETTING).or(given.as_ref()).or(stored).is_some_and(|value| value == "true");
    let found = if is_on { "callers without a tenant get the default one" } else { "only as assigned" };
    Some(Finding { subject: "tenants", found: found.to_owned(), advice: is_on.then(|| ADVICE.to_owned()) })
}
