//! The HTTP API. The `v2` module implements the Camunda 8 REST API, `admin` contains the routes for operators, and
//! `console` serves the web console and manages its sessions.
//!
//! The gateway serves the [`Routers`] that [`routers`] builds. Handlers send commands through `tidemill-dispatch` and
//! run searches through `tidemill-search`. [`Backends`] gives them access to the rest of the broker.
//!
//! ```text
//!   request ─▶ router ─▶ middleware ─▶ extractors ─▶ handler ─▶ dispatch, or search
//! ```
//!
//! Each route is declared once, next to its handler, with its permission and audit kind. The router, the OpenAPI
//! document and the permission table at `/operations` are all derived from these [`Routes`].

mod admin;
mod blocking;
mod console;
mod error;
mod extract;
mod fields;
mod json_body;
mod key;
mod known_people;
mod mcp;
mod middleware;
mod multipart;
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
pub use error::RecordError;
pub use extract::QueryParams;
pub use http::Method;
pub use response::{Accepted, HttpResponse, HttpResult, NoContent, Reply};
pub use router::{Routers, routers};
pub use routes::{AdminRequest, Route, Routes};
pub use state::{Backends, HealthStatus, RestConfig, TextSource, helper_thread_count};
