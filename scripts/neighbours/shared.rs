//! What both programs do with tidings. They keep their files in the current folder.

use std::fs;
use std::path::Path;

use tidings_tokio::files::{NodeConfig, create_key};
use tidings_tokio::{Accepted, Node, Reader, Sources, StationServer, generate_key};

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

pub const TOPIC: &str = "demo/numbers";

/// A station, and two nodes that reach it over TLS: one with an outbox, and one that reads.
pub struct Network {
    pub station: StationServer,
    sender: Node,
    _receiver: Node,
    reader: Reader,
}

impl Network {
    pub async fn start() -> Result<Self> {
        let station = StationServer::builder(generate_key()?);
        let station = station.listen("127.0.0.1:0")?.start().await?;
        let receiver = Node::open(station.address()).await?;
        let reader = receiver.read(TOPIC, Sources::Open).await?;

        create_key("node.key")?;
        let address = station.address();
        let table =
            format!("[node]\nstations = ['{address}']\nkey = 'node.key'\noutbox = 'outbox'");
        fs::write("node.toml", table)?;
        let sender = Node::open(NodeConfig::load("node.toml")?).await?;
        Ok(Self {
            station,
            sender,
            _receiver: receiver,
            reader,
        })
    }

    /// Stores a number in the outbox.
    pub async fn store(&self, number: i64) -> Result {
        let accepted = self.sender.send(TOPIC, &number).await?;
        assert!(matches!(accepted, Accepted::Stored), "{accepted:?}");
        Ok(())
    }

    /// Waits for the reader's next number.
    pub async fn receive(&mut self) -> Result<i64> {
        let fact = self.reader.next_fact().await?;
        Ok(fact.ok_or("the node has closed")?.decode()?)
    }
}

/// The vectors whose bytes come from dependencies: X-Wing, the ciphers, signatures and JSON. The
/// others would take minutes without optimisation.
const VECTORS: [(&str, &str); 3] = [
    ("calls", include_str!("../../vectors/calls.json")),
    ("seal", include_str!("../../vectors/seal.json")),
    ("exports", include_str!("../../vectors/exports.json")),
];

pub fn check_vectors() -> Result {
    let folder = Path::new("vectors");
    fs::create_dir(folder)?;
    for (family, text) in VECTORS {
        fs::write(folder.join(family).with_extension("json"), text)?;
    }
    let reports = tidings_conformance::run(folder)?;
    assert_eq!(reports.len(), VECTORS.len());
    for report in reports {
        assert!(report.failed.is_empty(), "{report:#?}");
        println!("{report:?}");
    }
    Ok(())
}
