//! The rules by which an operator says who may use a station's realms (namespaces) and topics, with
//! their validation and their digest (WIRE.md section 12.3).
//!
//! The rules are plain data, which `access.rs` applies to each request. The stations of a mesh
//! compare digests, so that the operator can see whether they all have the same rules.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};

use sha2::{Digest, Sha256};

use super::permissions::{Admission, Permission, Permissions};
use crate::collections::btree::{BTreeMap, BTreeSet};
use crate::{ConfigError, KeyId, RealmId, call, topic};

const DIGEST_LABEL: &str = "TIDINGS-RULES-V1\0";

impl Admission {
    fn needs_records(&self) -> bool {
        matches!(
            self,
            Self::Members | Self::Org(_) | Self::Own | Self::Name(_)
        )
    }

    fn is_nobody(&self) -> bool {
        matches!(self, Self::Nodes(nodes) if nodes.is_empty())
    }

    /// The `who` of each line that this value adds to the digest.
    fn words(&self) -> Vec<String> {
        match self {
            Self::Open => vec!["open".into()],
            Self::Members => vec!["members".into()],
            Self::Own => vec!["own".into()],
            Self::Name(name) => vec![format!("name:{name}")],
            Self::Org(org) => vec![format!("org:{org}")],
            Self::Nodes(nodes) if nodes.is_empty() => vec!["none".into()],
            Self::Nodes(nodes) => nodes.iter().map(|node| format!("node:{node}")).collect(),
        }
    }
}

/// Who may use a station's realms and topics. The default allows everything, so a station that
/// [other hosts can reach](crate::StationConfig::listen_on) refuses it.
///
/// A node must first be admitted to a realm. Once the realm has a permission for publishing or for
/// subscribing, the node also needs one of those. Calls need only admission.
///
/// A station checks only its own nodes, so give every station of a mesh or a backbone the same
/// rules. [`PeerStatus::same_rules`](crate::PeerStatus::same_rules) shows whether a peer has them.
///
/// A publisher that announces a series also publishes on `pubsub.publish_started_v1` and
/// `pubsub.publish_completed_v1`, and needs a permission for those topics. The command's flags
/// cannot give one, because their filters must begin with the realm's name. These rules can.
#[derive(Clone, Debug, Default)]
pub struct AccessRules {
    pub(super) realm_keys: BTreeMap<RealmId, KeyId>,
    realms: BTreeMap<RealmId, Admission>,
    other_realms: Admission,
    /// Whether `other_realms` was set.
    has_default: bool,
    pub(super) publishers: BTreeMap<RealmId, Vec<Permission>>,
    pub(super) subscribers: BTreeMap<RealmId, Vec<Permission>>,
    pub(super) sealed: BTreeMap<RealmId, Vec<String>>,
    pub(super) watchers: BTreeMap<RealmId, Vec<Admission>>,
}

impl AccessRules {
    pub(in crate::station) fn has_realm_key(&self) -> bool {
        !self.realm_keys.is_empty()
    }

    /// Whether any rule says whom a realm admits.
    pub(super) fn has_admission(&self) -> bool {
        self.has_default || !self.realms.is_empty()
    }

    /// Makes each realm without a rule admit nobody.
    pub(super) fn close_other_realms(&mut self) {
        if !self.has_default {
            self.other_realms = Admission::Nodes([].into());
        }
    }

    /// Sets the key that signs a realm's records. See [`crate::StationConfig::trust`].
    #[must_use]
    pub fn trust(mut self, realm: RealmId, realm_key: KeyId) -> Self {
        self.realm_keys.insert(realm, realm_key);
        self
    }

    /// Sets who may use a realm. Members and organisations need [`trust`](Self::trust).
    #[must_use]
    pub fn admit(mut self, realm: RealmId, admission: Admission) -> Self {
        self.realms.insert(realm, admission);
        self
    }

    /// Sets the admission for all other realms. See [`crate::StationConfig::admit_by_default`].
    #[must_use]
    pub fn admit_by_default(mut self, admission: Admission) -> Self {
        (self.other_realms, self.has_default) = (admission, true);
        self
    }

    /// Lets `who` publish on the topics that `filter` matches.
    ///
    /// The station checks the signer of a publication, so a gateway lends no permission.
    #[must_use]
    pub fn may_publish(mut self, realm: RealmId, filter: &str, who: Admission) -> Self {
        let permissions = self.publishers.entry(realm).or_default();
        permissions.push((filter.into(), who));
        self
    }

    /// Lets `who` subscribe to `filter`, and to every filter that lies inside it.
    #[must_use]
    pub fn may_subscribe(mut self, realm: RealmId, filter: &str, who: Admission) -> Self {
        let permissions = self.subscribers.entry(realm).or_default();
        permissions.push((filter.into(), who));
        self
    }

    /// Refuses unsealed publications on the topics that `filter` matches.
    ///
    /// The realm's name followed by `/**` covers the whole realm, including the topics that do not
    /// begin with that name. Only a series' announcements pass, because they cannot be sealed.
    #[must_use]
    pub fn sealed(mut self, realm: RealmId, filter: &str) -> Self {
        self.sealed.entry(realm).or_default().push(filter.into());
        self
    }

    /// Whether a [`sealed`](Self::sealed) filter covers the whole realm.
    #[doc(hidden)]
    pub fn seals_whole(&self, realm: RealmId) -> bool {
        let is_whole = |filter: &String| match filter.strip_suffix("/**") {
            Some(name) => RealmId::of_name(name) == realm,
            None => filter == "**",
        };
        self.sealed
            .get(&realm)
            .is_some_and(|all| all.iter().any(is_whole))
    }

    /// Lets the members among `who` ask for a realm's [presence](crate::presence). Without such a
    /// rule, only a node with the realm's own key may ask. It needs [`trust`](Self::trust).
    #[must_use]
    pub fn presence(mut self, realm: RealmId, who: Admission) -> Self {
        self.watchers.entry(realm).or_default().push(who);
        self
    }

    /// Checks that every rule can do what it says.
    ///
    /// # Errors
    /// A filter or a name is invalid, a rule lacks its realm's key, or a permission looks like a
    /// restriction that another one overrides.
    pub fn check(&self) -> Result<(), ConfigError> {
        let has_key = |realm| self.realm_keys.contains_key(realm);
        check_who("admit", &self.other_realms, !self.realm_keys.is_empty())?;
        for (realm, admission) in &self.realms {
            check_who("admit", admission, has_key(realm))?;
        }
        for (setting, realm, permissions) in self.permissions() {
            for (filter, who) in permissions {
                check_filter(setting, filter)?;
                check_who(setting, who, has_key(realm))?;
                if *who == Admission::Own && !filter.split('/').any(|segment| segment == "*") {
                    let must = "written with a `*` for the member's name if they are for `own`";
                    return Err(ConfigError { setting, must });
                }
            }
            check_overrides(setting, *realm, permissions, self.admission(realm))?;
        }
        for (realm, watchers) in &self.watchers {
            // Only members may ask, whomever else a rule names.
            for who in watchers.iter().chain([&Admission::Members]) {
                check_who("presence", who, has_key(realm))?;
            }
        }
        let mut sealed = self.sealed.values().flatten();
        sealed.try_for_each(|filter| check_filter("sealed", filter))
    }

    pub(super) fn admission(&self, realm: &RealmId) -> &Admission {
        self.realms.get(realm).unwrap_or(&self.other_realms)
    }

    /// The permissions of each realm and direction, with the name of their setting.
    fn permissions(&self) -> impl Iterator<Item = (&'static str, &RealmId, &Vec<Permission>)> {
        let directions = [
            ("may_publish", &self.publishers),
            ("may_subscribe", &self.subscribers),
        ];
        directions.into_iter().flat_map(|(setting, realms)| {
            let realms = realms.iter();
            realms.map(move |(realm, permissions)| (setting, realm, permissions))
        })
    }

    /// A hash of the rules that ignores their order and repeats.
    pub(super) fn digest(&self) -> [u8; 32] {
        let mut lines = BTreeSet::<[u8; 32]>::new();
        let mut add = |setting: &str, realm: &str, words: Vec<String>, filter: &str| {
            let line = |who| Sha256::digest(format!("{setting}/{realm}/{who}/{filter}")).into();
            lines.extend(words.into_iter().map::<[u8; 32], _>(line));
        };
        add("admit", "", self.other_realms.words(), "");
        for (realm, admission) in &self.realms {
            if *admission != self.other_realms {
                add("admit", &realm.to_string(), admission.words(), "");
            }
        }
        for (realm, key) in &self.realm_keys {
            add("trust", &realm.to_string(), vec![key.to_string()], "");
        }
        for (setting, realm, permissions) in self.permissions() {
            for (filter, who) in permissions {
                add(setting, &realm.to_string(), who.words(), filter);
            }
        }
        for (realm, filters) in &self.sealed {
            for filter in filters {
                add("sealed", &realm.to_string(), vec![String::new()], filter);
            }
        }
        for (realm, watchers) in &self.watchers {
            for who in watchers {
                add("presence", &realm.to_string(), who.words(), "");
            }
        }
        let hash = Sha256::new_with_prefix(DIGEST_LABEL);
        lines
            .iter()
            .fold(hash, Sha256::chain_update)
            .finalize()
            .into()
    }
}

fn check_who(setting: &'static str, who: &Admission, has_key: bool) -> Result<(), ConfigError> {
    let refuse = |setting, must| Err(ConfigError { setting, must });
    match who {
        Admission::Org(org) if !topic::is_topic_segment(org) || org.len() > 255 => refuse(
            setting,
            "for an organisation whose name is one topic segment of at most 255 bytes",
        ),
        Admission::Own if matches!(setting, "admit" | "presence") => refuse(
            setting,
            "for others than `own`, which needs the filter of a permission",
        ),
        Admission::Name(_) if setting == "admit" => refuse(
            setting,
            "for others than a name, which belongs in a permission",
        ),
        Admission::Name(name) if !topic::is_member_name(name) => {
            refuse(setting, "for a name that a member can have")
        }
        _ if has_key || !who.needs_records() => Ok(()),
        Admission::Members if setting == "admit" => {
            refuse("trust", "set for each realm that admits members")
        }
        _ => refuse(
            "trust",
            "set for each realm whose rules name members or an organisation",
        ),
    }
}

fn check_filter(setting: &'static str, filter: &str) -> Result<(), ConfigError> {
    let must = match topic::check_filter(filter) {
        Err(_) => "a valid filter",
        Ok(()) if call::is_call_topic(filter) => "outside `_call`, because calls are exempt",
        Ok(()) => return Ok(()),
    };
    Err(ConfigError { setting, must })
}

/// Permissions only add. This refuses those that were written to take something away.
fn check_overrides(
    setting: &'static str,
    realm: RealmId,
    permissions: &[Permission],
    admitted: &Admission,
) -> Result<(), ConfigError> {
    let is_everybody = |who: &Admission| *who == Admission::Open || who == admitted;
    let grants = || permissions.iter().filter(|(_, who)| !who.is_nobody());
    let for_all = Permissions::new(realm, grants().filter(|(_, who)| is_everybody(who)));
    let granted = Permissions::new(realm, grants());
    for (filter, who) in permissions {
        let must = if who.is_nobody() {
            let is_granted = granted.overlaps(filter);
            is_granted.then_some("without a `none` for topics that another rule allows")
        } else {
            let is_open = for_all.any_covering(filter, |_, _| true);
            (is_open && !is_everybody(who))
                .then_some("without a rule for some nodes inside one for all admitted nodes")
        };
        must.map_or(Ok(()), |must| Err(ConfigError { setting, must }))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trusting() -> AccessRules {
        AccessRules::default().trust(RealmId::of_name("demo"), KeyId::new([1; 32]))
    }

    fn refused_setting(rules: &AccessRules) -> Option<&'static str> {
        rules.check().err().map(|error| error.setting)
    }

    #[test]
    fn admitting_members_by_default_needs_a_realm_key() {
        for (rules, expected) in [(AccessRules::default(), Some("trust")), (trusting(), None)] {
            let rules = rules.admit_by_default(Admission::Members);
            assert_eq!(refused_setting(&rules), expected);
        }
    }

    #[test]
    fn the_name_of_an_organisation_has_at_most_255_bytes() {
        for (length, expected) in [(255, None), (256, Some("admit"))] {
            let rules = trusting().admit_by_default(Admission::Org("a".repeat(length)));
            assert_eq!(refused_setting(&rules), expected);
        }
    }
}
