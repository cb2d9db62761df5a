//! The flags of `tidings bench`.

use clap::{Args, Subcommand};

use crate::settings::node_args::NodeArgs;
use crate::values::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Measure two stations, a publisher and a subscriber in this process
    Pair {
        /// Use TLS instead of plain loopback TCP
        #[arg(long)]
        tls: bool,
        #[command(flatten)]
        load: LoadArgs,
    },
    /// Publish at full speed, for a `bench sub` elsewhere
    Pub {
        #[command(flatten)]
        load: LoadArgs,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Receive what one `bench pub` publishes
    Sub {
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct LoadArgs {
    /// Number of facts
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = parse::within::<u64>(parse::count, 1..=100_000_000))]
    pub(crate) count: u64,
    /// Bytes of text in each fact
    #[arg(long, value_name = "BYTES", default_value_t = 100, value_parser = parse::within::<u32>(parse::size, 0..=65_536))]
    pub(crate) size: u32,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
}
