//! Several async tasks that share one `Endpoint`, without tokio. One task drives the node, and each
//! filter has a task that pulls its own items and prints them.
//!
//! `node.rs` has those tasks, which run on any executor. `system.rs` has their clock and socket,
//! which use smol's reactor. Start `tidings station`, and then:
//!
//! `cargo run -p tidings-common --features files --example async_loop -- 7400 'demo/a' 'demo/b/**'`
//!
//! With `--node` and an invitation or a `node.toml`, it joins a private realm. With `--resume`, it
//! keeps each reader's position in that folder. With `--history`, it begins with the oldest fact of
//! a kept realm.

mod node;
#[path = "../print/mod.rs"]
mod print;
mod system;

use std::path::Path;

use futures_lite::FutureExt;
use tidings::{Sources, Start, Subscribe};
use tidings_common::endpoint;
use tidings_common::files::NodeConfig;

use crate::node::Node;
use crate::system::{Result, Socket, now};

const USAGE: &str =
    "usage: async_loop PORT FILTER... [--node NODE_TOML] [--resume FOLDER] [--history]";

fn main() -> Result<()> {
    let (mut config, mut folder, mut start) = (NodeConfig::default(), None, Start::Now);
    let (mut arguments, mut filters) = (std::env::args().skip(1), Vec::new());
    let port = arguments.next().ok_or(USAGE)?;
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--node" => config = NodeConfig::load(arguments.next().ok_or(USAGE)?)?,
            "--resume" => folder = Some(arguments.next().ok_or(USAGE)?),
            "--history" => start = Start::Oldest,
            _ => filters.push(argument),
        }
    }
    if filters.is_empty() {
        return Err(USAGE.into());
    }
    // Dial the first TLS address, or else PORT on this host.
    config.stations.retain(|it| it.starts_with("tls://"));
    config.stations.push(format!("tcp://127.0.0.1:{port}"));
    config.stations.truncate(1);
    let sources = match config.group {
        Some(_) => Sources::Invited,
        None => Sources::Open,
    };

    let (mut endpoint, mut files) = endpoint::open(config, now())?;
    let mut readers = Vec::new();
    for (index, filter) in filters.iter().enumerate() {
        let request = Subscribe::new(endpoint.realm_of(filter)?, filter, sources.clone());
        let request = request.history(start);
        readers.push(match &folder {
            Some(folder) => {
                std::fs::create_dir_all(folder)?;
                let file = Path::new(folder).join(format!("reader-{index}"));
                files.resume(&mut endpoint, now(), request, file)?
            }
            None => endpoint.read_with(now(), request)?,
        });
    }

    // The program ends with the first task that does. An executor could also spawn each of them.
    let node = Node::new(endpoint, &readers);
    let mut tasks = node.drive(Socket::default(), files).boxed();
    for reader in readers {
        tasks = tasks.or(node.read(reader, folder.is_some())).boxed();
    }
    async_io::block_on(tasks)
}
