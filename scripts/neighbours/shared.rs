//! What both programs do with tidings. They keep their files in the current folder.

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
        std::fs::write("node.toml", table)?;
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

/// Shows that these versions of the dependencies give the specified bytes, such as those of X-Wing.
pub fn check_vectors() {
    let reports = tidings_conformance::run_builtin();
    for report in &reports {
        assert!(report.failed.is_empty(), "{report:#?}");
    }
    let passed: u64 = reports
        .iter()
        .map(|each| each.accepted + each.refused)
        .sum();
    assert!(passed > 0);
    println!("{passed} vectors have passed");
}
