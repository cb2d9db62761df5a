//! An async subscriber without tokio. It uses smol's reactor and runs on any executor.
//!
//! Start `tidings station`, and then:
//!
//! `cargo run -p tidings --example async_loop -- 7400 'demo/**'`

use std::error::Error;
use std::io::{ErrorKind::TimedOut, Read};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::LazyLock;

use async_io::{Async, Timer};
use futures_lite::{AsyncReadExt, AsyncWriteExt, FutureExt, future};
use serde_json::{Value, json};
use tidings::code::CloseReason;
use tidings::crypto::SecretKey;
use tidings::pump::LinkIo;
use tidings::{
    Action, Binding, Client, ClientConfig, Duration, Entropy, Instant, Item, LinkEvent, Notice,
    Now, RealmId, Seed, Sources, Subscribe, Turn, WallMs,
};

fn main() -> Result<(), Box<dyn Error>> {
    let [_, port, filter] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: async_loop PORT FILTER".into());
    };
    async_io::block_on(subscribe(port.parse()?, filter))
}

async fn subscribe(port: u16, filter: &str) -> Result<(), Box<dyn Error>> {
    let mut entropy = [0; 32];
    std::fs::File::open("/dev/urandom")?.read_exact(&mut entropy)?;
    let mut entropy = Entropy::from_os(entropy);
    let config = ClientConfig::new(SecretKey::from_seed(entropy.draw()));
    let config = config.allow_local(true).station(None).build()?;
    let mut client = Client::new(config, Seed::new(entropy.draw()), entropy, now());
    let realm = RealmId::of_topic(filter).ok_or("the filter must begin with a realm")?;
    let stream = client.subscribe(now(), Subscribe::new(realm, filter, Sources::Open))?;
    let mut connection = None;
    loop {
        while client.handle_timeout(now()) == Turn::More {}
        while let Some(item) = client.poll_item(stream) {
            println!("{}", to_json(item));
        }
        let deadline = client.poll_timeout();
        let timer = deadline.map_or_else(Timer::never, |at| {
            Timer::after(at.saturating_since(now().mono))
        });
        let mut ended = None;
        match (client.poll_action(), &mut connection) {
            (Some(Action::Dial { station }), _) => {
                let connect = Async::<TcpStream>::connect((Ipv4Addr::LOCALHOST, port));
                let timer = Timer::after(Duration::from_secs(10));
                let Ok(socket) = connect.or(after(timer, Err(TimedOut.into()))).await else {
                    client.handle_dial_failed(now(), station, "io")?;
                    continue;
                };
                socket.get_ref().set_nodelay(true)?;
                let (dialled, binding) = (Some(station), Binding::Local);
                let link = client.handle_link(now(), LinkEvent::Up { dialled, binding })?;
                connection = Some((LinkIo::new(link), socket));
            }
            (Some(Action::Close { reason, .. }), Some((io, socket))) => {
                // Write the goodbye if the socket has room.
                future::poll_once(transfer(&mut client, io, socket)).await;
                ended = Some(reason);
            }
            (Some(Action::Report(report)), _) => eprintln!("{} {}", report.code, report.reason),
            (Some(_), _) => {}
            (None, Some((io, socket))) => {
                let open = transfer(&mut client, io, socket).or(after(timer, true));
                ended = (!open.await).then_some(CloseReason::Io);
            }
            (None, None) => after(timer, ()).await,
        }
        if let Some(reason) = ended
            && let Some((io, _socket)) = connection.take()
        {
            let link = io.link();
            client.handle_link(now(), LinkEvent::Down { link, reason })?;
        }
    }
}

/// Waits for one write or read. Returns false if the transport ended. Cancelling loses nothing.
async fn transfer(client: &mut Client, io: &mut LinkIo, socket: &Async<TcpStream>) -> bool {
    let (mut output, mut input) = ([&[][..]], [0; 16_384]);
    io.fill(client);
    let has_output = io.chunks(&mut output) > 0;
    let (mut writer, mut reader) = (socket, socket);
    let write = when(has_output, async {
        writer.write(output[0]).await.map(|len| (len, 0))
    });
    let read = when(io.may_read(), async {
        reader.read(&mut input).await.map(|len| (0, len))
    });
    let (written, read) = write.or(read).await.unwrap_or((0, 0));
    io.wrote(client, now(), written);
    io.input().extend_from_slice(&input[..read]);
    // After an error the client reports it and asks the driver to close the link.
    io.handle_read(client, now()).ok();
    written + read > 0
}

async fn when<T>(enabled: bool, work: impl Future<Output = T>) -> T {
    match enabled {
        true => work.await,
        false => future::pending().await,
    }
}

async fn after<T>(timer: Timer, value: T) -> T {
    timer.await;
    value
}

fn now() -> Now {
    static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    let mono = Instant::ORIGIN.saturating_add(ORIGIN.elapsed());
    let wall = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    Now::new(mono, WallMs::new(wall.as_millis() as u64))
}

fn to_json(item: Item) -> Value {
    match item {
        Item::Fact(fact) => {
            json!({"seq": fact.seq(), "late": fact.late(), "payload": fact.decode::<Value>().ok()})
        }
        Item::Notice(notice) => match *notice {
            Notice::Skipped { first, last, .. } => {
                json!({"notice": "skipped", "first": first, "last": last})
            }
            _ => json!({"notice": notice.code().text(), "text": notice.to_string()}),
        },
        _ => Value::Null,
    }
}
