//! `tidings group keygen`: creates the secret file that the members of a *sealed group* share. With
//! it, they encrypt the topics under one prefix end to end, so that stations cannot read them.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use tidings_common::files;

use crate::settings::sealing::Policy;
use crate::terminal::exit::{Exit, Failure, print};
use crate::values::{parse, realm};

const ROTATION: Duration = Duration::from_secs(900);

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Create the secret that a group's members share; anyone with the file can read the group
    Keygen {
        /// Seal this topic and all topics below it, such as demo/acme
        prefix: String,
        /// The file to create; an existing file is never overwritten
        #[arg(value_parser = parse::path_flag())]
        file: PathBuf,
        /// The realm [default: the first segment of the prefix]
        #[arg(long, value_name = "NAME")]
        realm: Option<String>,
        /// How often the keys change, 1m to 24h [default: 15m]
        #[arg(long, value_name = "TIME", value_parser = parse::duration)]
        rotation: Option<Duration>,
        /// Whether members require facts under the prefix to be sealed
        #[arg(long, value_enum, ignore_case = true, default_value_t = Policy::Required)]
        policy: Policy,
    },
}

/// Runs `tidings group`.
pub(crate) fn run(command: GroupCommand) -> Result<Exit, Failure> {
    let GroupCommand::Keygen {
        prefix,
        file,
        realm,
        rotation,
        policy,
    } = command;
    parse::prefix(&prefix)
        .map_err(|why| Failure::usage(format!("cannot seal {prefix:?}: {why}")))?;
    let name = realm::name(realm.as_deref(), &prefix);
    realm::select(Some(name), &prefix)?;
    let rotation = rotation.unwrap_or(ROTATION);
    files::create_group_keys(&file, name, &prefix, policy.into(), rotation)?;
    print(&format!(
        "keys of {prefix:?}, changing every {}: give {} to every member, and to nobody else\n",
        parse::in_one_unit(rotation),
        file.display()
    ))
}
