//! The sources file: TOML that lists each realm's members and the nodes of its organisations. It is
//! read once at the start, for `--from members` and `--from org:NAME`.

use std::path::Path;

use tidings::{NodeId, RealmId, Sources, topic};
use tidings_tokio::StaticResolver;

use super::textfile;
use super::tomlfile::{self, Context, Section};
use crate::terminal::exit::Failure;
use crate::values::{parse, realm};

const MAX_BYTES: u64 = 1 << 20;

/// The allowed publishers of each realm.
#[derive(Debug, Default)]
pub(crate) struct AllowedPublishers(Vec<Realm>);

#[derive(Debug)]
struct Realm {
    id: RealmId,
    members: Vec<NodeId>,
    orgs: Vec<(String, Vec<NodeId>)>,
}

impl AllowedPublishers {
    /// Adds the publishers to a resolver.
    pub(crate) fn add_to(&self, table: StaticResolver) -> StaticResolver {
        self.0.iter().fold(table, |table, realm| {
            let members = realm.members.iter();
            let table = members.fold(table.realm(realm.id), |table, node| {
                table.member(realm.id, *node)
            });
            let orgs = realm.orgs.iter();
            orgs.flat_map(|(name, nodes)| nodes.iter().map(move |node| (name, *node)))
                .fold(table, |table, (name, node)| {
                    table.org(realm.id, name.as_str(), node)
                })
        })
    }

    /// Checks that the file lists the realm `name` and the organisation in `sources`. Otherwise the
    /// subscription could never accept a publisher.
    pub(crate) fn check(&self, file: &Path, name: &str, sources: &Sources) -> Result<(), Failure> {
        let id = realm::of_name(name);
        let found: Vec<&Realm> = self.0.iter().filter(|realm| Some(realm.id) == id).collect();
        let shown = file.display();
        if found.is_empty() {
            return Err(Failure::usage(format!(
                "cannot subscribe: {shown} does not list realm {name:?}. add [[realm]] with name = {name:?} and its members"
            )));
        }
        let Sources::Org(org) = sources else {
            return Ok(());
        };
        let mut orgs = found.iter().flat_map(|realm| &realm.orgs);
        match orgs.any(|(name, _)| name == org) {
            true => Ok(()),
            false => Err(Failure::usage(format!(
                "cannot subscribe: {shown} names no organisation {org:?} in realm {name:?}. add [[realm.org]] with name = {org:?} and its nodes"
            ))),
        }
    }
}

/// Loads and validates `file`.
pub(crate) fn load(file: &Path) -> Result<AllowedPublishers, Failure> {
    let text = textfile::read(file, MAX_BYTES).map_err(|error| {
        Failure::usage(format!(
            "cannot use sources file {}: {}",
            file.display(),
            textfile::describe(&error)
        ))
    })?;
    let publishers = tomlfile::parse(file, &text, |top, context| {
        let realms = top.sections("realm", context);
        let realms = realms.into_iter();
        AllowedPublishers(realms.filter_map(|realm| read(realm, context)).collect())
    });
    publishers.map_err(|faults| {
        Failure::usage(format!(
            "cannot use sources: {}. name a file of [[realm]] with its members",
            tomlfile::first(&faults)
        ))
    })
}

fn read(mut section: Section<'_>, context: &mut Context<'_>) -> Option<Realm> {
    let id = section.required("name", context, realm::parse);
    let members = section.list("members", context, parse::node_id);
    let orgs = section.sections("org", context);
    section.end(context);
    let orgs = orgs.into_iter().filter_map(|mut org| {
        let name = org.required("name", context, |name| {
            match topic::is_topic_segment(name) {
                true => Ok(name.to_owned()),
                false => Err("an organisation's name is one segment, such as acme".to_owned()),
            }
        });
        let nodes = org.list("nodes", context, parse::node_id);
        org.end(context);
        Some((name?, nodes))
    });
    let orgs = orgs.collect();
    Some(Realm {
        id: id?,
        members,
        orgs,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidings::Source;
    use tidings::inbound::verdicts::SourceAnswer;

    #[test]
    fn members_and_organisations_are_read_by_realm() {
        let [one, two] = [1, 2].map(|n| NodeId::new([n; 32]));
        let text = format!(
            "[[realm]]\nname = \"demo\"\nmembers = [\"{one}\"]\n\n[[realm.org]]\nname = \"acme\"\nnodes = [\"{two}\"]\n"
        );
        let read = tomlfile::parse(Path::new("s.toml"), &text, |top, context| {
            let realms = top.sections("realm", context);
            AllowedPublishers(
                realms
                    .into_iter()
                    .filter_map(|realm| read(realm, context))
                    .collect(),
            )
        });
        let table = read.expect("valid").add_to(StaticResolver::new());
        let realm = RealmId::of_name("demo");
        let admits = |source, node| {
            matches!(
                table.admits(realm, source, node),
                SourceAnswer::Admit { .. }
            )
        };
        let acme = || Source::Org("acme".to_owned());
        assert!(admits(Source::Members, one) && admits(acme(), two));
        assert!(!admits(Source::Members, two) && !admits(acme(), one));
    }

    #[test]
    fn errors_name_their_line() {
        let text =
            "[[realm]]\nmembers = [\n  \"12\",\n]\n[[realm.org]]\nname = \"acme\"\nnods = []\n";
        let read = tomlfile::parse(Path::new("s.toml"), text, |top, context| {
            for realm in top.sections("realm", context) {
                read(realm, context);
            }
        });
        let found: Vec<String> = read
            .expect_err("wrong")
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(
            found,
            [
                "s.toml:1: realm[0].name: it is missing",
                "s.toml:3: realm[0].members[0]: a node id is 64 hex digits",
                "s.toml:7: realm[0].org[0].nods: no such key. did you mean nodes?",
            ]
        );
    }
}
