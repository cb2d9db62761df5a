//! The HTTP server for monitoring.
//!
//! A station serves `/metrics`, `/healthz`, `/status` and `/members` with it. The service that
//! renews membership records uses the same server. The server has no authentication, so it gives
//! other hosts only the metrics and the status of `/healthz`, which name no member and no topic.

mod audience;
pub(crate) mod meanings;
pub(crate) mod members;
mod metrics;
pub(crate) mod snapshot;
mod users;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tidings_common::timeouts::ACCEPT_PAUSE;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::terminal::exit::Failure;
use crate::terminal::stderr::log;
use audience::Audience;
use members::MemberPage;
use metrics::Metrics;
pub(crate) use metrics::RenewalMetrics;
use snapshot::{Observed, Snapshot};

/// Further connections wait in the listener's backlog.
const MAX_CONNECTIONS: usize = 64;
const MAX_REQUEST: usize = 16 * 1024;
/// How long one request and its response may take.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) const ONLY_LOOPBACK: &str = "only /metrics and /healthz answer beyond loopback. ask on the station's host at 127.0.0.1, which --metrics 0.0.0.0:PORT includes";
const NO_PROXY: &str = "only /metrics and /healthz answer through a proxy or under another host name. ask directly at 127.0.0.1 or localhost";

const TEXT: &str = "text/plain; charset=utf-8";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A status, a content type and a body.
type Page = (StatusCode, &'static str, String);

/// What an endpoint serves.
pub(crate) trait Pages: Send + Sync + 'static {
    fn page(&self, uri: &Uri) -> Page;
}

pub(crate) struct Monitor {
    listener: TcpListener,
    address: SocketAddr,
}

impl Monitor {
    pub(crate) fn bind(address: SocketAddr) -> Result<Self, Failure> {
        let bound = std::net::TcpListener::bind(address).and_then(|listener| {
            listener.set_nonblocking(true)?;
            Ok(Self {
                address: listener.local_addr()?,
                listener: TcpListener::from_std(listener)?,
            })
        });
        bound.map_err(|error| {
            Failure::usage(format!("cannot serve metrics on {address}: {error}. give --metrics a free port of this host"))
        })
    }

    /// Logs the address, and serves `pages` in the background.
    pub(crate) fn start(self, pages: impl Pages) {
        log(format_args!("metrics on http://{}/metrics", self.address));
        tokio::spawn(self.serve(Arc::new(pages)));
    }

    async fn serve(self, pages: Arc<dyn Pages>) {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() == MAX_CONNECTIONS {
                connections.join_next().await;
            }
            match self.listener.accept().await {
                Ok((stream, from)) => _ = connections.spawn(answer(stream, from, pages.clone())),
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            }
        }
    }
}

async fn answer(stream: TcpStream, from: SocketAddr, pages: Arc<dyn Pages>) {
    let service = service_fn(|request| {
        std::future::ready(Ok::<_, Infallible>(route(&request, from, &*pages)))
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(MAX_REQUEST)
        .serve_connection(TokioIo::new(stream), service);
    // A failed exchange affects only its client.
    tokio::time::timeout(TIMEOUT, connection).await.ok();
}

fn route(request: &Request<Incoming>, from: SocketAddr, pages: &dyn Pages) -> Response<String> {
    let (status, kind, body) = match *request.method() {
        Method::GET | Method::HEAD => page_for(Audience::of(request, from), request.uri(), pages),
        _ => (StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n".into()),
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    response
}

fn page_for(audience: Audience, uri: &Uri, pages: &dyn Pages) -> Page {
    let forbidden = |advice| (StatusCode::FORBIDDEN, TEXT, format!("{advice}\n"));
    match (audience, uri.path()) {
        (Audience::Local, _) | (_, "/metrics") => pages.page(uri),
        (_, "/healthz") => match pages.page(uri) {
            // The cause can name stations, addresses and files.
            (status @ StatusCode::SERVICE_UNAVAILABLE, ..) => {
                let advice = "unavailable. for the cause, ask on the station's host at 127.0.0.1\n";
                (status, TEXT, advice.into())
            }
            page => page,
        },
        (Audience::Indirect, _) => forbidden(NO_PROXY),
        (Audience::Remote, _) => forbidden(ONLY_LOOPBACK),
    }
}

impl Pages for RenewalMetrics {
    fn page(&self, uri: &Uri) -> Page {
        match uri.path() {
            "/metrics" => (
                StatusCode::OK,
                PROMETHEUS,
                Metrics::of(None, Some(self)).to_string(),
            ),
            _ => (StatusCode::NOT_FOUND, TEXT, "try /metrics\n".into()),
        }
    }
}

/// A station, and the renewal that runs beside it.
impl Pages for (Observed, Option<RenewalMetrics>) {
    fn page(&self, uri: &Uri) -> Page {
        let (observed, renewal) = self;
        let snapshot = || Snapshot::of(observed);
        let unavailable =
            |cause: &str| (StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{cause}\n"));
        match uri.path() {
            "/metrics" => (
                StatusCode::OK,
                PROMETHEUS,
                Metrics::of(Some(&snapshot()), renewal.as_ref()).to_string(),
            ),
            "/status" => (StatusCode::OK, "application/json", snapshot().to_json()),
            "/members" => match MemberPage::of(observed, uri.query().unwrap_or_default()) {
                Some(page) => (StatusCode::OK, "application/json", page.to_json()),
                None => (
                    StatusCode::BAD_REQUEST,
                    TEXT,
                    "write /members?from=N, where N is the previous page's next\n".into(),
                ),
            },
            "/healthz" if let Some(problem) = observed.backbone.problem() => unavailable(&problem),
            "/healthz"
                if let Some(problem) = renewal.as_ref().and_then(RenewalMetrics::problem) =>
            {
                unavailable(&problem)
            }
            "/healthz" => match health(&observed.station.status()) {
                Ok(()) if !observed.can_store_records() => unavailable("cannot write the records"),
                Ok(()) => (StatusCode::OK, TEXT, "ok\n".into()),
                Err(cause) => unavailable(cause),
            },
            _ => (
                StatusCode::NOT_FOUND,
                TEXT,
                "try /metrics, /healthz, /status or /members\n".into(),
            ),
        }
    }
}

fn health(status: &tidings::StationStatus) -> Result<(), &'static str> {
    if status.kept.iter().any(|kept| !kept.is_writable) {
        return Err("cannot write a kept realm");
    }
    if status.kept.iter().any(|kept| kept.is_full) {
        return Err("a kept realm is full, and refuses publications. raise keep_bytes");
    }
    status.accepting.then_some(()).ok_or("draining")
}
