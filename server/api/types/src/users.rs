//! Users and roles.

use tidemill_core::{Omissible, responses};
pub use tidemill_identity::access::UserSummary;

responses! {
    #![serde(default, rename_all = "camelCase")]
    UserList { users: Vec<UserAccount> }
    /// `ownRoles` and `ownTenants` are the direct assignments, without those of groups.
    UserAccount { #[serde(flatten)] summary: UserSummary, own_roles: Vec<String>, own_tenants: Option<Vec<String>> }
    /// The new user's groups that are not defined, and therefore grant nothing.
    UserCreation { undefined_groups: Vec<String> }
    RoleList { roles: Vec<RolePermissions>, permissions: Vec<PermissionSummary> }
    RolePermissions { name: String, is_built_in: bool, permissions: Vec<String> }
    PermissionSummary { name: String, description: String, is_by_id: bool, is_for_tasks: bool }

    /// The authenticated caller.
    MeResponse {
        /// Whether authentication is disabled. The username is then `anonymous`.
        anonymous: bool,
        username: String,
        display_name: Option<String>,
        email: Option<String>,
        authorized_components: Vec<String>,
        tenants: Vec<TenantResponse>,
        groups: Vec<String>,
        roles: Vec<String>,
        sales_plan_type: Option<String>,
        #[schema(value_type = Object)]
        c8_links: serde_json::Map<String, serde_json::Value>,
        can_logout: bool,
    }
    TenantResponse { tenant_id: String, name: String, description: Option<String> }
}

responses! {
    #![serde(deny_unknown_fields, rename_all = "camelCase")]
    NewUser { #[serde(default)] name: String }
        + { password: Option<String>, roles: Vec<String>, groups: Vec<String>, tenants: Option<Vec<String>> }
    PasswordReset { password: String }
    /// A change of the caller's own password.
    PasswordChangeRequest { current_password: String, new_password: String }
    /// A difference instead of a whole list, so that concurrent changes do not overwrite each other.
    PermissionChange {} + { add: Vec<String>, remove: Vec<String> }
}
