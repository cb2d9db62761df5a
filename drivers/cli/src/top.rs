//! `tidings top`: polls a station's `/status` and shows it live.

mod view;

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, KeyCode, KeyModifiers};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::exit::{Exit, Failure, print};
use crate::monitor::snapshot::Snapshot;
use crate::signals::Shutdown;
use crate::{format, monitor};
use view::View;

const REFRESH: Duration = Duration::from_secs(1);
/// How often the screen checks for a new snapshot or a signal.
const TICK: Duration = Duration::from_millis(100);
const MAX_RESPONSE: usize = 16 << 20;

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// The station's --metrics address
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7401", value_parser = monitor::parse_address)]
    address: SocketAddr,
    /// Print one second's figures as text and exit; the default without a terminal
    #[arg(long)]
    once: bool,
}

pub(crate) async fn run(TopArgs { address, once }: TopArgs) -> Result<Exit, Failure> {
    let mut view = View::new(fetch(address).await?);
    if once || !format::stdout_is_screen() {
        sleep(REFRESH).await;
        view.update(Ok(fetch(address).await?));
        return print(&view.to_text());
    }
    let (sender, snapshots) = mpsc::channel(1);
    tokio::spawn(async move {
        sleep(REFRESH).await;
        while sender.send(fetch(address).await).await.is_ok() {
            sleep(REFRESH).await;
        }
    });
    let shown = ratatui::try_init().and_then(|terminal| show(terminal, view, snapshots));
    let restored = ratatui::try_restore();
    shown
        .and(restored)
        .map_err(|error| Failure::usage(format!("cannot use the terminal: {error}. try --once")))?;
    Ok(Exit::Done)
}

/// Blocks the main thread until the user quits.
fn show(
    mut terminal: DefaultTerminal,
    mut view: View,
    mut snapshots: mpsc::Receiver<Result<Snapshot, Failure>>,
) -> io::Result<()> {
    let mut changed = true;
    while !Shutdown::is_requested() {
        if let Ok(snapshot) = snapshots.try_recv() {
            view.update(snapshot);
            changed = true;
        }
        if changed {
            terminal.draw(|frame| view.draw(frame))?;
        }
        changed = event::poll(TICK)?;
        if changed && let Some(key) = event::read()?.as_key_press_event() {
            match key.code {
                KeyCode::Char('q') | KeyCode::Esc => break,
                KeyCode::Char('c') if key.modifiers == KeyModifiers::CONTROL => break,
                _ => {}
            }
        }
    }
    Ok(())
}

async fn fetch(address: SocketAddr) -> Result<Snapshot, Failure> {
    let answer = timeout(monitor::TIMEOUT, request_status(address)).await;
    answer
        .unwrap_or_else(|_| Err("no answer".into()))
        .map_err(|error| {
            let next = "start the station with --metrics HOST:PORT, and name that address";
            Failure::new(
                Exit::NoStation,
                format!("cannot read http://{address}/status: {error}. {next}"),
            )
        })
}

async fn request_status(address: SocketAddr) -> Result<Snapshot, Box<dyn Error + Send + Sync>> {
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    tokio::spawn(timeout(monitor::TIMEOUT, connection));
    let request = Request::get("/status").header(HOST, address.to_string());
    let response = sender.send_request(request.body(String::new())?).await?;
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    let body = Limited::new(response.into_body(), MAX_RESPONSE)
        .collect()
        .await?;
    Ok(serde_json::from_slice(&body.to_bytes())?)
}
