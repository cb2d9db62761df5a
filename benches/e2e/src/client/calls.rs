//! tidings nodes on tokio that use the calls of the guide, with a commit for every fact.

use std::collections::VecDeque;

use tempfile::TempDir;
use tidings::Sources;
use tidings_tokio::files::NodeConfig;
use tidings_tokio::{Node, Reader};

use super::{Publisher, Subscriber, TOPIC, filter, topics};
use crate::Result;
use crate::job::{Job, member};
use crate::load::System;
use crate::message::Ledger;
use crate::process::STARTUP;

pub(crate) struct Sender {
    node: Node,
    topics: VecDeque<String>,
    awaits_each: bool,
}

impl Publisher for Sender {
    async fn connect(job: &Job) -> Result<Self> {
        Ok(Self {
            node: open(job).await?,
            topics: topics(TOPIC, '/', job.load).into(),
            awaits_each: job.load.window == 1,
        })
    }

    async fn send(&mut self, payload: String) -> Result<()> {
        self.topics.rotate_left(1);
        Ok(match self.awaits_each {
            true => self.node.send(&self.topics[0], &payload).await.map(drop),
            false => self.node.submit(&self.topics[0], &payload).await,
        }?)
    }

    async fn finish(&mut self) -> Result<()> {
        Ok(self.node.flush().await?)
    }
}

pub(crate) struct Receiver {
    reader: Reader,
    _folder: TempDir,
}

impl Subscriber for Receiver {
    async fn connect(job: &Job) -> Result<Self> {
        let (node, folder) = (open(job).await?, tempfile::tempdir()?);
        let sources = match job.system {
            System::Private => Sources::Members,
            _ => Sources::Open,
        };
        let read = node.read(&filter(TOPIC, '/', job.load), sources);
        Ok(Self {
            reader: read.resume(folder.path().join("positions")).await?,
            _folder: folder,
        })
    }

    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()> {
        let fact = self.reader.next_fact().await?.ok_or("the reader ended")?;
        ledger.record(fact.decode::<&str>()?.as_bytes())?;
        Ok(self.reader.commit()?)
    }
}

/// Returns a node that has a link to each station.
async fn open(job: &Job) -> Result<Node> {
    if job.system == System::Private {
        let file = job.folder.join(member(job.client)).join("node.toml");
        return Ok(Node::open(file).await?);
    }
    let mut config = NodeConfig::default();
    config.stations = job.address.split(' ').map(String::from).collect();
    let node = Node::open(config).await?;
    node.connected(job.load.stations, STARTUP).await?;
    Ok(node)
}
