//! Makes the members of a private realm.

use std::fs;
use std::path::Path;
use std::process::Command;

use tidings::grant::Grant;
use tidings_tokio::files::{create_key, load_key};

use crate::Result;
use crate::job::member;
use crate::process::run_in;

/// The folder of `tidings up`, within the servers' folder.
pub(crate) const FOLDER: &str = "team";

/// Writes the folder of each member, and admits them all.
///
/// A baseline may lack `invite --names`, and single runs are too slow for thousands. So only
/// the first member is invited. The others get files like its own, and one command admits them.
pub(crate) fn admit(tidings: &Path, folder: &Path, members: usize) -> Result<()> {
    let run = |line: String| run_in(folder, Command::new(tidings).args(line.split(' ')));
    run(format!("invite {FOLDER} {}", member(0)))?;
    let first = folder.join(member(0));
    let line = fs::read_to_string(first.join("node.grant"))?;
    let (tag, digits) = line.trim().split_once(' ').ok_or("the grant has no tag")?;
    let bytes = base16ct::lower::decode_vec(digits).or(Err("the grant is not in hex"))?;
    let mut grant = Grant::decode_unverified(&bytes)?;
    let org_key = load_key(folder.join(FOLDER).join("org.key"))?;

    let mut admit = format!("realm admit {FOLDER}/realm.key --config {FOLDER}/operator.toml");
    for home in (1..members).map(|number| folder.join(member(number))) {
        fs::create_dir(&home)?;
        fs::copy(first.join("node.toml"), home.join("node.toml"))?;
        grant.audience = create_key(home.join("node.key"))?.node_id();
        let digits = base16ct::lower::encode_string(&grant.sign(&org_key)?);
        fs::write(home.join("node.grant"), format!("{tag} {digits}\n"))?;
        admit += &format!(" {}", grant.audience);
    }
    run(admit + " --wait 1m")
}
