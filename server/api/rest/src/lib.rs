//! The HTTP API: Camunda 8's REST API in `v2`, the routes for operators in `admin`, and the web console in `console`.
//!
//! ```text
//!   request ─▶ router ─▶ middleware ─▶ extractors ─▶ handler ─▶ dispatch, or search
//! ```
//!
//! Each route is declared once, next to its handler, with its permission and audit kind. The router, the OpenAPI document
//! and the permission table at `/operations` are derived from these [`Routes`].

mod admin;
mod blocking;
mod console;
mod extract;
mod fields;
mod json_body;
mod key;
mod middleware;
mod openapi;
mod problem;
mod response;
mod router;
mod routes;
mod state;
mod v2;
mod validation;
mod visibility;

pub use admin::records::{RecordRequest, RecordSource, TailPosition, TailRequest};
pub use extract::QueryParams;
pub use http::Method;
pub use response::{HttpResponse, HttpResult};
pub use router::{Routers, routers};
pub use routes::{AdminRequest, Route, Routes};
pub use state::{Backends, HELPER_THREAD_COUNT, HealthStatus, RestConfig, TextSource};
