//! Opens the keys in the folder of `tidings up`, and reads the members' names from their terms.
//!
//! An `Issuer` is a key that signs membership records. Among those are the *terms*, which say when
//! a node was a member, and under which name.

use std::collections::BTreeMap;

use tidings::NodeId;
use tidings_common::files::NodeConfig;

use super::folder::{Folder, stations_line, write};
use crate::commands::membership::{Issuer, Terms};
use crate::files::tomlfile::quoted;
use crate::terminal::exit::Failure;

const OPERATOR_HEAD: &str = "\
# For the --config of tidings realm, org, record and distributor. Invitations copy its keys.
# tidings up rewrites this file when the station's address changes.
";

/// The keys of a folder, and the group that they serve.
#[derive(Debug)]
pub(crate) struct Realm {
    pub(crate) group: String,
    pub(crate) issuer: Issuer,
    pub(crate) org_issuer: Issuer,
}

impl Folder {
    /// The name of each invited node.
    pub(crate) fn names(&self, issuer: &Issuer) -> BTreeMap<NodeId, String> {
        with_terms(self.filed_names(), issuer)
    }

    /// Replaces the operator's file. This host's station comes first.
    pub(crate) fn write_operator(&self, realm: &Realm, stations: &[String]) -> Result<(), Failure> {
        let table = realm.node_table(stations);
        write(&self.operator_file(), &format!("{OPERATOR_HEAD}{table}"))
    }

    /// Opens the keys, and checks that they are the ones which the members trust.
    pub(crate) fn realm(&self, operator: &NodeConfig) -> Result<Realm, Failure> {
        self.require(&[self.realm_key(), self.org_key()])?;
        let issuer = Issuer::open_realm(&self.realm_key())?;
        let (org_issuer, org) = Issuer::open_org(&self.org_key())?;
        let realm = Realm {
            group: operator.group.clone().unwrap_or_default(),
            issuer,
            org_issuer,
        };
        if !operator.trust.contains(&realm.issuer.trust()) || realm.org() != org {
            return Err(Failure::usage(format!(
                "cannot use {self}: its keys do not match the trust and the group in operator.toml. restore the folder"
            )));
        }
        Ok(realm)
    }
}

impl Realm {
    pub(crate) fn org(&self) -> &str {
        self.group.split('/').nth(1).unwrap_or_default()
    }

    /// The start of a configuration file for a node of this realm.
    pub(crate) fn node_table(&self, stations: &[String]) -> String {
        let stations = stations_line(stations);
        let (trust, group) = (quoted(&self.issuer.public_name()), quoted(&self.group));
        format!("[node]\n{stations}trust = [{trust}]\ngroup = {group}\n")
    }
}

/// Adds the names in the issuer's terms, which take precedence. They include those that other hosts
/// gave, and those that have passed to another node.
pub(super) fn with_terms(
    mut names: BTreeMap<NodeId, String>,
    issuer: &Issuer,
) -> BTreeMap<NodeId, String> {
    let of_terms = Terms::new(issuer).names();
    names.extend(of_terms.into_iter().flatten());
    names
}
