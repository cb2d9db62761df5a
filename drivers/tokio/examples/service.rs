//! A whole service. It answers the call `order` in many tasks at once, and publishes each order.
//! On SIGTERM or Ctrl-C, it stops without losing a reply.
//!
//! Run it with a member's `node.toml`. `tests/bed/service.rs` tests it on the test bed.

use std::pin::pin;

use tidings_tokio::{IncomingCall, Node, RealmId, Sources};
use tokio::task::JoinSet;
use tokio::time::{Duration, timeout};

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Further requests wait in the node's queue.
const MOST_TASKS: usize = 256;
/// The time that a reply needs to reach its caller.
const REPLY_TIME: Duration = Duration::from_secs(1);
/// A stop takes at most these two times. Keep their sum below your supervisor's grace period.
const WORK_LIMIT: Duration = Duration::from_secs(10);
const FINISH_LIMIT: Duration = Duration::from_secs(15);

#[tokio::main]
async fn main() -> Result<(), Error> {
    let node = Node::open(std::env::args().nth(1).ok_or("name a node.toml")?).await?;
    run(node, stop_signal()?).await
}

/// Serves until `stop` resolves. A test passes its own node and signal.
pub(crate) async fn run(node: Node, stop: impl Future) -> Result<(), Error> {
    let (realm, within) = (RealmId::of_name("demo"), Duration::from_secs(10));
    let service = node.serve_from(realm, "order", Sources::Members, within);
    let service = service.await?;
    eprintln!("serving as {}", node.id());
    let (mut stop, mut tasks) = (pin!(stop), JoinSet::new());
    loop {
        tokio::select! {
            biased;
            _ = &mut stop => break,
            // A task that panics drops its request, which fails only that call.
            Some(_) = tasks.join_next() => {}
            request = service.next(), if tasks.len() < MOST_TASKS => {
                tasks.spawn(answer(node.clone(), request.ok_or("the node has closed")?));
            }
        }
    }
    // New callers now get `NoResponder`, so they know that their order was not placed.
    drop(service);
    // `close` gives these tasks only 5 s, and their work may take longer.
    while tasks.join_next().await.is_some() {}
    let finished = timeout(FINISH_LIMIT, node.close()).await;
    Ok(finished.or(Err("no station has confirmed the last replies"))??)
}

async fn answer(node: Node, request: IncomingCall) {
    let limit = request
        .time_left()
        .saturating_sub(REPLY_TIME)
        .min(WORK_LIMIT);
    let replied = match place_order(&node, request.body(), limit).await {
        Ok(()) => request.reply("placed"),
        Err(error) => request.fail(&error.to_string()),
    };
    if let Err(error) = replied {
        eprintln!("cannot reply: {error}");
    }
}

async fn place_order(node: &Node, body: &[u8], limit: Duration) -> Result<(), Error> {
    if limit.is_zero() {
        return Err("too little time is left; the order was not placed".into());
    }
    let sent = timeout(limit, node.send("demo/acme/orders", str::from_utf8(body)?)).await;
    sent.or(Err(
        "no station has answered; the order may still be placed",
    ))??;
    Ok(())
}

#[cfg(unix)]
fn stop_signal() -> std::io::Result<impl Future> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = tokio::signal::ctrl_c() => {}
        }
    })
}

#[cfg(not(unix))]
fn stop_signal() -> std::io::Result<impl Future> {
    Ok(tokio::signal::ctrl_c())
}
