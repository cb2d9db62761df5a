//! `tidings top`: polls a station's monitoring pages `/status` and `/members` over HTTP, and shows
//! them live in the terminal, so that an operator can watch its load and its clients.

mod members;
mod view;

use std::error::Error;
use std::io;
use std::mem::ManuallyDrop;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyModifiers};
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::monitor;
use super::monitor::snapshot::Snapshot;
use crate::terminal::exit::{Exit, Failure, print};
use crate::terminal::format;
use crate::terminal::signals::Shutdown;
use crate::values::parse;
use members::{Members, Selection};
use view::View;

const REFRESH: Duration = Duration::from_secs(1);
/// How often the screen checks for a new snapshot or a signal.
const TICK: Duration = Duration::from_millis(100);
const MAX_RESPONSE: usize = 16 << 20;

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// The station's --metrics address, on loopback
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:7401", value_parser = parse::socket_address)]
    address: SocketAddr,
    /// Print one second's figures as text and exit; the default without a terminal
    #[arg(long)]
    once: bool,
}

pub(crate) async fn run(TopArgs { address, once }: TopArgs) -> Result<Exit, Failure> {
    let mut view = View::new(fetch(address, "/status").await?);
    let mut members = Members::default();
    while !members.update(fetch(address, &members.next_path()).await?) {}
    view.members = members.select();
    if once || !format::stdout_is_screen() {
        sleep(REFRESH).await;
        view.update(Ok(fetch(address, "/status").await?));
        return print(&view.to_text());
    }
    let (sender, snapshots) = mpsc::channel(1);
    tokio::spawn(async move {
        while !sender.is_closed() {
            sleep(REFRESH).await;
            let snapshot = fetch(address, "/status").await;
            if snapshot.is_ok()
                && let Ok(page) = fetch(address, &members.next_path()).await
            {
                members.update(page);
            }
            sender.send((snapshot, members.select())).await.ok();
        }
    });
    let shown = ratatui::try_init().and_then(|terminal| {
        // The destructor panics if the terminal has closed, because it prints its error there.
        let mut terminal = ManuallyDrop::new(terminal);
        let shown = show(&mut terminal, view, snapshots);
        terminal.show_cursor().and(shown)
    });
    let restored = ratatui::try_restore();
    match shown.and(restored) {
        // A terminal that has closed is no longer a screen.
        Err(error) if format::stdout_is_screen() => Err(Failure::usage(format!(
            "cannot use the terminal: {error}. try --once"
        ))),
        _ => Ok(Exit::Done),
    }
}

/// Reads input on a separate thread, because crossterm never returns once the terminal has closed.
fn read_events() -> io::Result<std::sync::mpsc::Receiver<io::Result<Event>>> {
    let (sender, events) = std::sync::mpsc::sync_channel(1);
    std::thread::Builder::new().spawn(move || while sender.send(event::read()).is_ok() {})?;
    Ok(events)
}

/// Blocks the main thread until the user quits.
fn show(
    terminal: &mut DefaultTerminal,
    mut view: View,
    mut snapshots: mpsc::Receiver<(Result<Snapshot, Failure>, Selection)>,
) -> io::Result<()> {
    let events = read_events()?;
    let mut changed = true;
    while !Shutdown::is_requested() {
        if let Ok((snapshot, members)) = snapshots.try_recv() {
            view.update(snapshot);
            view.members = members;
            changed = true;
        }
        if changed {
            terminal.draw(|frame| view.draw(frame))?;
        }
        let event = events.recv_timeout(TICK).ok().transpose()?;
        changed = event.is_some();
        if let Some(key) = event.and_then(|event| event.as_key_press_event()) {
            match key.code {
                KeyCode::Char('q') | KeyCode::Esc => break,
                KeyCode::Char('c') if key.modifiers == KeyModifiers::CONTROL => break,
                _ => {}
            }
        }
    }
    Ok(())
}

async fn fetch<T: DeserializeOwned>(address: SocketAddr, path: &str) -> Result<T, Failure> {
    let answer = timeout(monitor::TIMEOUT, request(address, path)).await;
    answer
        .unwrap_or_else(|_| Err("no answer".into()))
        .map_err(|error| {
            let next = match address.ip().to_canonical().is_loopback() {
                true => "start the station with --metrics HOST:PORT, and name that address",
                false => monitor::ONLY_LOOPBACK,
            };
            Failure::new(
                Exit::NoStation,
                format!("cannot read http://{address}{path}: {error}. {next}"),
            )
        })
}

async fn request<T: DeserializeOwned>(
    address: SocketAddr,
    path: &str,
) -> Result<T, Box<dyn Error + Send + Sync>> {
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let (mut sender, connection) = http1::handshake(stream).await?;
    tokio::spawn(timeout(monitor::TIMEOUT, connection));
    let request = Request::get(path).header(HOST, address.to_string());
    let response = sender.send_request(request.body(String::new())?).await?;
    if !response.status().is_success() {
        return Err(response.status().to_string().into());
    }
    let body = Limited::new(response.into_body(), MAX_RESPONSE)
        .collect()
        .await?;
    Ok(serde_json::from_slice(&body.to_bytes())?)
}
