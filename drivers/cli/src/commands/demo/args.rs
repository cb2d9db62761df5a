//! The flags of `tidings demo`.

use clap::{Args, ValueEnum};

use crate::values::parse;

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// Corrupt one subscriber's record, to show that the ledger detects it
    #[arg(long, value_enum, ignore_case = true, value_name = "HOW")]
    pub(crate) sabotage: Option<Sabotage>,
    /// Print only the ledger, as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// How long publishing takes, in seconds
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = parse::within::<u64>(parse::count, 1..=600))]
    pub(crate) seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Sabotage {
    /// Remove one received fact
    Drop,
    /// Count one received fact twice
    Dup,
    /// Exchange two received facts
    Swap,
}
