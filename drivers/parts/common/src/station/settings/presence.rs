//! Reads, checks and applies the rules for who may ask a station which members are connected, as
//! `tidings who` does. They come from `--presence` and from the key `presence` of `[station]`.

use tidings::{AccessRules, Admission, KeyId, RealmId};

use super::permissions::{Mistake, Rule, parse_rule, who_text};
use crate::formats::tomlfile::{Context, Section};

const KEY: &str = "presence";

#[derive(Clone, Debug, Default)]
pub struct PresenceSettings {
    pub presence: Vec<Rule>,
}

impl PresenceSettings {
    pub(super) fn read(section: &mut Section<'_>, context: &mut Context<'_>) -> Self {
        Self {
            presence: section.list(KEY, context, parse_rule),
        }
    }

    /// Applies the flags. Their rules replace those of the file for the same realm.
    pub(super) fn override_with(&mut self, flags: Self) {
        self.presence
            .retain(|(name, _)| !flags.has_rule(name.as_deref()));
        self.presence.extend(flags.presence);
    }

    /// The rules for the realms about which `file` says nothing, as its key and their entries.
    pub fn missing_from(&self, file: &Self) -> Vec<(&'static str, String)> {
        let entry = |(name, who): &Rule| match name {
            Some(name) => (KEY, format!("{name}={}", who_text(who))),
            None => (KEY, who_text(who)),
        };
        let is_new = |(name, _): &&Rule| !file.has_rule(name.as_deref()) && !file.has_rule(None);
        self.presence.iter().filter(is_new).map(entry).collect()
    }

    pub(super) fn apply(&self, mut rules: AccessRules, trust: &[(RealmId, KeyId)]) -> AccessRules {
        for (name, who) in &self.presence {
            for realm in self.realms(name.as_deref(), trust) {
                rules = rules.presence(realm, who.clone());
            }
        }
        rules
    }

    /// Finds the first rule that cannot do what it says.
    pub(super) fn mistake(&self, trust: &[(RealmId, KeyId)]) -> Option<Mistake> {
        let nobody = Admission::Nodes([].into());
        let why = self.presence.iter().find_map(|(name, who)| {
            if *who != nobody && self.presence.contains(&(name.clone(), nobody.clone())) {
                return Some("a realm has none beside another rule. keep one of them".to_owned());
            }
            match name {
                Some(name) if self.realms(Some(name), trust).is_empty() => Some(format!(
                    "the rule for {name:?} needs the realm's key. check the name, or add the key to trust"
                )),
                None if trust.is_empty() => {
                    Some("the rule needs a realm's key. add it to trust".to_owned())
                }
                _ => None,
            }
        });
        Some((KEY, why?))
    }

    /// Describes a rule for all other realms, if there are none.
    pub(super) fn idle_rule(&self, trust: &[(RealmId, KeyId)]) -> Option<Mistake> {
        let why =
            "a rule without a realm has no effect, because each realm has its own. write REALM=WHO";
        (self.has_rule(None) && self.realms(None, trust).is_empty()).then(|| (KEY, why.to_owned()))
    }

    /// The trusted realms to which a rule with this name applies.
    fn realms(&self, name: Option<&str>, trust: &[(RealmId, KeyId)]) -> Vec<RealmId> {
        let own_rule = |realm: RealmId| {
            let mut names = self.presence.iter().filter_map(|(name, _)| name.as_deref());
            names.find(|name| RealmId::of_name(name) == realm)
        };
        let trusted = trust.iter().map(|(realm, _)| *realm);
        trusted.filter(|realm| own_rule(*realm) == name).collect()
    }

    fn has_rule(&self, name: Option<&str>) -> bool {
        self.presence
            .iter()
            .any(|(other, _)| other.as_deref() == name)
    }
}
