//! The access rules of an RPC or an HTTP route.

use http::Method;
use tidemill_identity::Requirement;
use tidemill_identity::audit::AuditKind;

/// An RPC or an HTTP route, without its handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// `POST` for RPCs.
    pub method: Method,
    /// The path, with `{name}` for each parameter.
    pub path: String,
    /// The authorization that a caller needs.
    pub requirement: Requirement,
    /// `None` if requests are not stored in the audit log.
    pub audit: Option<AuditKind>,
    /// Whether a request can stay open for long, so that its credentials are checked again while it runs.
    pub is_long_lived: bool,
    /// Whether it changes nothing, as a preview does. It needs the permission for a change, but no audit kind.
    pub is_dry_run: bool,
}

impl Operation {
    /// A short-lived operation without audit entries.
    pub fn new(method: Method, path: impl Into<String>, requirement: Requirement) -> Self {
        Self { method, path: path.into(), requirement, audit: None, is_long_lived: false, is_dry_run: false }
    }

    /// Checks a finished declaration.
    ///
    /// # Panics
    /// If a change by people or administrators has no audit kind.
    pub fn assert_audited(&self) {
        let needs_audit = self.requirement.permission().is_some_and(|it| !it.is_read() && !it.is_routine());
        assert!(
            self.audit.is_some() || self.is_dry_run || !needs_audit,
            "{} {} has no audit kind",
            self.method,
            self.path
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::declare::*;

    #[test]
    fn changes_need_an_audit_kind_unless_they_are_everyday_work() {
        let is_valid = |requirement, audit| {
            let operation = Operation { audit, ..Operation::new(Method::POST, "/a", requirement) };
            std::panic::catch_unwind(|| operation.assert_audited()).is_ok()
        };
        assert!(is_valid(Full(SystemRead), None) && is_valid(ById(ProcessWork), None));
        assert!(!is_valid(Full(SystemChange), None) && !is_valid(ById(ProcessChange), None));
        assert!(is_valid(Full(SystemChange), Some(AuditKind::admin(Update))));
    }
}
