//! The settings that decide who may use a station, and where it stores membership records. They
//! come from flags and from `[station]`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tidings::{AccessRules, Admission, KeyId, RealmId};

use super::permissions::{Mistake, PermissionSettings, Rule, parse_rule, who_text};
use super::presence::PresenceSettings;
use crate::formats::FileError;
use crate::formats::readers::{report_error, trust};
use crate::formats::tomlfile::{Context, Section};
use crate::formats::{parse, realm};

const CONFLICT: &str = "a realm has conflicting rules. keep one of them; only node:ID may repeat";

#[derive(Clone, Debug, Default)]
pub struct AdmissionSettings {
    pub data: Option<PathBuf>,
    pub trust: Vec<(RealmId, KeyId)>,
    pub admit: Vec<Rule>,
    pub permissions: PermissionSettings,
    pub presence: PresenceSettings,
    /// Whether other hosts can reach the station, so that a realm without a rule admits nobody.
    pub is_exposed: bool,
}

impl AdmissionSettings {
    pub fn read(section: &mut Section<'_>, folder: &Path, context: &mut Context<'_>) -> Self {
        let data = section.text("data", context);
        let data = data.map(|data| parse::path(folder, data.as_ref()));
        report_error(
            context,
            &section.key("data"),
            data.as_deref().and_then(obstacle),
        );
        let trust = trust(section, context);
        let admit = combine(section.list("admit", context, parse_rule));
        if admit.is_none() {
            context.report(&section.key("admit"), CONFLICT);
        }
        Self {
            data,
            trust,
            admit: admit.unwrap_or_default(),
            permissions: PermissionSettings::read(section, context),
            presence: PresenceSettings::read(section, context),
            is_exposed: false,
        }
    }

    /// Applies the flags. They override the file realm by realm, so they open no other realm.
    pub fn override_with(&mut self, flags: Self) -> Result<(), FileError> {
        let conflict = || FileError::new(format!("cannot use --admit: {CONFLICT}"));
        self.admit
            .extend(combine(flags.admit).ok_or_else(conflict)?);
        self.trust = realm::override_trust(&self.trust, &flags.trust)?;
        self.permissions.override_with(flags.permissions);
        self.presence.override_with(flags.presence);
        self.data = flags.data.or_else(|| self.data.take());
        Ok(())
    }

    pub fn rules(&self) -> AccessRules {
        let rules = self.permissions.apply(self.realm_rules());
        self.presence.apply(rules, &self.trust)
    }

    /// The rules in force, as the keys of a file with their entries.
    pub fn entries(&self) -> [(&'static str, Vec<String>); 5] {
        let mut all = self
            .permissions
            .missing_from(&PermissionSettings::default());
        all.extend(self.presence.missing_from(&PresenceSettings::default()));
        let sealed = self.permissions.sealed.iter();
        all.extend(sealed.map(|filter| ("sealed", filter.clone())));
        // A later rule replaces an earlier one.
        let mut admit = BTreeMap::new();
        admit.extend(self.admit.iter().cloned());
        for (realm, who) in admit {
            let realm = realm.map(|name| name + "=").unwrap_or_default();
            match who {
                Admission::Nodes(nodes) if !nodes.is_empty() => {
                    all.extend(
                        nodes
                            .iter()
                            .map(|id| ("admit", format!("{realm}node:{id}"))),
                    );
                }
                who => all.push(("admit", realm + &who_text(&who))),
            }
        }
        let all = BTreeSet::from_iter(all);
        [
            "admit",
            "may_publish",
            "may_subscribe",
            "presence",
            "sealed",
        ]
        .map(|key| {
            let own = all.iter().filter(|(other, _)| *other == key);
            (key, own.map(|(_, entry)| entry.clone()).collect())
        })
    }

    /// The rules that cover whole realms.
    pub(super) fn realm_rules(&self) -> AccessRules {
        let mut rules = AccessRules::default();
        for (realm, key) in &self.trust {
            rules = rules.trust(*realm, *key);
        }
        for (realm, admission) in self.admit.iter().cloned() {
            rules = match realm {
                Some(name) => rules.admit(RealmId::of_name(&name), admission),
                None => rules.admit_by_default(admission),
            };
        }
        rules
    }

    pub(super) fn mistaken_permission(&self) -> Option<Mistake> {
        let rules = self.realm_rules();
        rules.check().ok()?;
        let mistake = self.permissions.mistake(&rules);
        mistake.or_else(|| self.presence.mistake(&self.trust))
    }

    /// Refuses the settings that would open a private realm by accident.
    pub fn check_private(&self, realm: &str) -> Result<(), String> {
        if self.admission(realm).is_none() {
            return Err(format!(
                "no setting says who it admits. restore station.toml, or set admit = [\"{realm}=members\", \"none\"] in its [station]"
            ));
        }
        let covered = self.permissions.covered();
        let is_open = |key| key != "sealed" && !covered.contains(&(key, realm));
        match self.idle_permissions().find(|(key, _)| is_open(key)) {
            Some((key, why)) => Err(format!(
                "{key}: {why}. the topics of {realm:?} would stay open to all its members"
            )),
            None => Ok(()),
        }
    }

    /// The rules that have no effect, each as its key and a description.
    pub fn idle_rules(&self) -> impl Iterator<Item = Mistake> {
        self.idle_permissions()
            .chain(self.presence.idle_rule(&self.trust))
    }

    /// The permissions for realms that admit nobody.
    fn idle_permissions(&self) -> impl Iterator<Item = Mistake> {
        let nobody = Admission::Nodes([].into());
        self.permissions.filters().filter_map(move |(key, filter)| {
            let name = realm::name(None, filter);
            let admitted = self.admission(name);
            let is_closed = admitted.map_or(self.is_exposed, |who| *who == nobody);
            is_closed.then(|| {
                let why = format!(
                    "{filter:?} is a rule for the realm {name:?}, which admits nobody. start the filter with the name of your realm"
                );
                (key, why)
            })
        })
    }

    /// Who a realm admits, if a rule says so. A later rule replaces an earlier one.
    fn admission(&self, realm: &str) -> Option<&Admission> {
        let last = |name| {
            self.admit
                .iter()
                .rfind(|(other, _)| other.as_deref() == name)
        };
        last(Some(realm)).or_else(|| last(None)).map(|(_, who)| who)
    }

    /// Whether any rule refuses anything.
    pub fn is_restrictive(&self) -> bool {
        self.closes_other_realms()
            || !self.permissions.is_empty()
            || self.admit.iter().any(|(_, who)| *who != Admission::Open)
    }

    /// The names of the realms that have a rule.
    pub(super) fn realms(&self) -> impl Iterator<Item = &str> {
        self.admit.iter().filter_map(|(name, _)| name.as_deref())
    }

    /// Whether the realms without a rule admit nobody, although no setting says so.
    pub fn closes_other_realms(&self) -> bool {
        self.is_exposed && self.admit.iter().all(|(name, _)| name.is_some())
    }
}

/// Why `folder` neither is a folder nor can become one.
fn obstacle(folder: &Path) -> Option<String> {
    let nearest = folder.ancestors().find(|path| path.exists())?;
    (!nearest.is_dir()).then(|| format!("{} is not a folder. name another", nearest.display()))
}

/// Merges the listed nodes of each realm. Returns `None` if other rules for one realm differ.
fn combine(rules: Vec<Rule>) -> Option<Vec<Rule>> {
    let mut combined = BTreeMap::new();
    for (realm, admission) in rules {
        match (
            combined.entry(realm).or_insert_with(|| admission.clone()),
            admission,
        ) {
            (Admission::Nodes(all), Admission::Nodes(more)) => all.extend(more),
            (earlier, later) if *earlier == later => {}
            _ => return None,
        }
    }
    Some(combined.into_iter().collect())
}
