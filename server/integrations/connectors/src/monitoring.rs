//! The metrics and health endpoint of `tidemill connectors`.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::Context;

/// Further connections wait in the listen queue.
const CONNECTION_COUNT_MAX: usize = 32;
/// A connection serves one request, within this time.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// Serves until the runtime shuts down.
pub(crate) async fn serve(listener: TcpListener, context: Arc<Context>) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() == CONNECTION_COUNT_MAX {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        };
        let context = context.clone();
        let service = service_fn(move |request| respond(request.uri().path().to_owned(), context.clone()));
        let connection =
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        connections.spawn(async move { drop(timeout(CONNECTION_TIME_MAX, connection).await) });
    }
}

async fn respond(path: String, context: Arc<Context>) -> Result<Response<Full<Bytes>>, Infallible> {
    let (status, text) = match path.as_str() {
        "/metrics" => {
            let mut text = String::new();
            context.registry.render(&mut text);
            (StatusCode::OK, text)
        }
        "/health" => (StatusCode::OK, "running\n".to_owned()),
        "/health/ready" => match context.broker.topics().await {
            Ok(_) => (StatusCode::OK, "ready\n".to_owned()),
            Err(_) => (
                StatusCode::SERVICE_UNAVAILABLE,
                "the broker is unreachable or refuses the credentials\n".to_owned(),
            ),
        },
        _ => (
            StatusCode::NOT_FOUND,
            "this address only serves /metrics, /health and /health/ready\n".to_owned(),
        ),
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
    Ok(response)
}
