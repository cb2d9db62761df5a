//! The rules for who may publish and subscribe on which topics of a station. They come from flags
//! and from `[station]`.

use std::collections::BTreeSet;

use tidings::{AccessRules, Admission, RealmId, topic};

use crate::formats::tomlfile::{Context, Section};
use crate::formats::{parse, realm};

/// A filter, and the nodes that may use it. Its first segment names its realm.
pub type Permission = (String, Admission);

/// A realm's name and the nodes of its rule. `None` stands for all realms without one.
pub type Rule = (Option<String>, Admission);

#[derive(Clone, Debug, Default)]
pub struct PermissionSettings {
    pub may_publish: Vec<Permission>,
    pub may_subscribe: Vec<Permission>,
    pub sealed: Vec<String>,
}

/// The key of a rule that cannot do what it says, and the reason.
pub type Mistake = (&'static str, String);

impl PermissionSettings {
    pub(super) fn read(section: &mut Section<'_>, context: &mut Context<'_>) -> Self {
        Self {
            may_publish: section.list("may_publish", context, parse_permission),
            may_subscribe: section.list("may_subscribe", context, parse_permission),
            sealed: section.list("sealed", context, parse_filter),
        }
    }

    /// Applies the flags. Their permissions replace those of the file for the same realm.
    pub(super) fn override_with(&mut self, flags: Self) {
        for (file, flags) in [
            (&mut self.may_publish, flags.may_publish),
            (&mut self.may_subscribe, flags.may_subscribe),
        ] {
            let replaced = BTreeSet::from_iter(flags.iter().map(|(new, _)| realm_of(new)));
            file.retain(|(old, _)| !replaced.contains(&realm_of(old)));
            file.extend(flags);
        }
        self.sealed.extend(flags.sealed);
    }

    /// Replaces the permissions of a realm with one for nobody, in each direction.
    pub fn permit_nobody(&mut self, realm: &str) {
        let nobody = vec![(format!("{realm}/**"), Admission::Nodes([].into()))];
        self.override_with(Self {
            may_publish: nobody.clone(),
            may_subscribe: nobody,
            sealed: Vec::new(),
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.filters().next().is_none()
    }

    /// The filter of each rule with its key, in the order in which [`Self::add`] adds them.
    pub(super) fn filters(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let publish = self.may_publish.iter().map(|rule| ("may_publish", &rule.0));
        let subscribe = self.may_subscribe.iter();
        let subscribe = subscribe.map(|rule| ("may_subscribe", &rule.0));
        let sealed = self.sealed.iter().map(|filter| ("sealed", filter));
        publish.chain(subscribe).chain(sealed)
    }

    /// Each key with the name of each realm that has a rule under it.
    pub(super) fn covered(&self) -> BTreeSet<(&'static str, &str)> {
        let filters = self.filters();
        filters
            .map(|(key, filter)| (key, realm::name(None, filter)))
            .collect()
    }

    /// Whether the rules let every admitted node publish on some topic of a filter.
    pub fn lets_all_publish(&self, filter: &str) -> bool {
        let is_for_all = |(rule, who): &Permission| {
            matches!(who, Admission::Open | Admission::Members) && topic::overlaps(rule, filter)
        };
        !self
            .covered()
            .contains(&("may_publish", realm::name(None, filter)))
            || self.may_publish.iter().any(is_for_all)
    }

    /// The permissions for each realm and direction that `file` leaves open, as its keys and their
    /// entries.
    pub fn missing_from(&self, file: &Self) -> Vec<(&'static str, String)> {
        let publish = self.may_publish.iter().map(|rule| ("may_publish", rule));
        let subscribe = self
            .may_subscribe
            .iter()
            .map(|rule| ("may_subscribe", rule));
        let covered = file.covered();
        publish
            .chain(subscribe)
            .filter(|(key, (filter, _))| !covered.contains(&(key, realm::name(None, filter))))
            .map(|(key, (filter, who))| (key, format!("{filter}={}", who_text(who))))
            .collect()
    }

    pub fn apply(&self, rules: AccessRules) -> AccessRules {
        self.add(rules, usize::MAX)
    }

    /// Adds the first `count` rules.
    fn add(&self, mut rules: AccessRules, count: usize) -> AccessRules {
        let mut turns = 0..count;
        for ((filter, who), _) in self.may_publish.iter().zip(&mut turns) {
            rules = rules.may_publish(realm_of(filter), filter, who.clone());
        }
        for ((filter, who), _) in self.may_subscribe.iter().zip(&mut turns) {
            rules = rules.may_subscribe(realm_of(filter), filter, who.clone());
        }
        for (filter, _) in self.sealed.iter().zip(&mut turns) {
            rules = rules.sealed(realm_of(filter), filter);
        }
        rules
    }

    /// Finds the first mistaken rule. `admission` has the station's other rules, and is valid.
    pub fn mistake(&self, admission: &AccessRules) -> Option<Mistake> {
        let filters: Vec<_> = self.filters().collect();
        // `--admit` takes a realm's name, but here that name is a single topic.
        let longer = filters.iter().filter(|(_, filter)| filter.contains('/'));
        let with_longer = BTreeSet::from_iter(longer.map(|(key, it)| (*key, realm_of(it))));
        let is_bare_realm =
            |(key, name): &&(_, &String)| !with_longer.contains(&(*key, realm_of(name)));
        let mut names = filters.iter().filter(|(_, name)| !name.contains('/'));
        if let Some(&(key, name)) = names.find(is_bare_realm) {
            let why = format!("{name:?} is only one topic. write {name}/** for its realm");
            return Some((key, why));
        }
        let check = |count: usize| self.add(admission.clone(), count).check();
        check(filters.len()).err()?;
        let counts: Vec<usize> = (1..=filters.len()).collect();
        let first = counts.partition_point(|count| check(*count).is_ok());
        let (&(key, filter), error) = filters.get(first).zip(check(first + 1).err())?;
        let why = match error.setting {
            "trust" => format!("the rule for {filter:?} needs the realm's key. add it to trust"),
            _ => format!(
                "the rules must be {}. change that for {filter:?}",
                error.must
            ),
        };
        Some((key, why))
    }
}

fn realm_of(filter: &str) -> RealmId {
    RealmId::of_name(realm::name(None, filter))
}

/// Parses `[REALM=]WHO`.
pub fn parse_rule(text: &str) -> Result<Rule, String> {
    let (realm, who) = realm::split_setting(text)?;
    match parse_who(who)? {
        Admission::Own => {
            Err("own needs a filter, so use it in may_publish or may_subscribe".into())
        }
        who => Ok((realm.map(str::to_owned), who)),
    }
}

/// Parses the WHO of a rule or a permission.
fn parse_who(text: &str) -> Result<Admission, String> {
    if let Some(org) = text.trim().strip_prefix("org:") {
        return match topic::is_topic_segment(org) && !org.contains(',') {
            true => Ok(Admission::Org(org.to_owned())),
            false => Err("write org: and one organisation's name".into()),
        };
    }
    if let Some(name) = text.trim().strip_prefix("name:") {
        return parse::member_name(name).map(Admission::Name);
    }
    Ok(match text.trim().to_ascii_lowercase().as_str() {
        "open" => Admission::Open,
        "members" => Admission::Members,
        "own" => Admission::Own,
        "none" => Admission::Nodes([].into()),
        node => match parse::node(node) {
            Ok(node) => Admission::Nodes([node].into()),
            Err(_) => {
                return Err(
                    "write open, members, none, org:NAME, or node: and 64 hex digits. a permission also takes name:NAME and own".into(),
                );
            }
        },
    })
}

/// The inverse of `parse_who`.
pub fn who_text(who: &Admission) -> String {
    match who {
        Admission::Open => "open".to_owned(),
        Admission::Members => "members".to_owned(),
        Admission::Own => "own".to_owned(),
        Admission::Name(name) => format!("name:{name}"),
        Admission::Org(org) => format!("org:{org}"),
        Admission::Nodes(nodes) if let Some(node) = nodes.first() => format!("node:{node}"),
        _ => "none".to_owned(),
    }
}

pub fn parse_permission(text: &str) -> Result<Permission, String> {
    let (filter, who) = text
        .rsplit_once('=')
        .ok_or("write FILTER=WHO, as in demo/news/**=members")?;
    let (filter, who) = (parse_filter(filter)?, parse_who(who)?);
    if who == Admission::Own && !filter.split('/').any(|segment| segment == "*") {
        return Err("own needs a * for the member's name, as in demo/sensors/*/**=own".into());
    }
    Ok((filter, who))
}

/// Spaces around the filter are dropped, because they would select other topics.
pub fn parse_filter(text: &str) -> Result<String, String> {
    let filter = text.trim();
    topic::check_filter(filter).map_err(|fault| {
        format!(
            "the filter is invalid ({fault}). * is one whole segment, and a final ** is the rest"
        )
    })?;
    let is_foreign = |segment: &str| matches!(segment, "#" | "+" | ">") || segment.ends_with(".>");
    if filter.split('/').any(is_foreign) || filter.contains([',', '=']) {
        return Err("write one filter, with * for a segment and ** for the rest".into());
    }
    let name = realm::name(None, filter);
    if topic::has_wildcard(name) || topic::is_system(name) {
        return Err("start the filter with its realm's name, as in demo/**".into());
    }
    realm::parse(name).map(|_| filter.to_owned())
}
