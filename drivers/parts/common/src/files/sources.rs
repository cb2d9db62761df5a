//! Reads and writes the sources file, a TOML list of each realm's members and of the nodes of its
//! organisations.
//!
//! A subscriber can use it to decide which publishers it accepts, without looking them up at a
//! station.

use std::path::Path;

use tidings::{ClientConfig, NodeId, RealmId, Sources, topic};
use tidings_store::StateFile;

use crate::StaticResolver;
use crate::formats::tomlfile::{self, Context, Section, quoted};
use crate::formats::{FileError, parse, realm, textfile};

const MAX_BYTES: u64 = 1 << 20;

/// The publishers that [`Sources::Members`] and [`Sources::Org`] accept, in the format of
/// `tidings sub --sources`. A node's services accept only these members, unless they name other
/// sources. The default lists nobody.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourcesFile(Vec<Realm>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Realm {
    name: String,
    members: Vec<NodeId>,
    orgs: Vec<(String, Vec<NodeId>)>,
}

impl SourcesFile {
    /// Reads a sources file.
    ///
    /// # Errors
    /// The file is missing, malformed or larger than 1 MiB.
    pub fn load(file: impl AsRef<Path>) -> Result<Self, FileError> {
        let file = file.as_ref();
        let text = textfile::read(file, MAX_BYTES).map_err(|error| {
            FileError::new(format!(
                "cannot use sources file {}: {}",
                file.display(),
                textfile::describe(&error)
            ))
            .caused_by(error.kind())
        })?;
        let publishers = tomlfile::parse(file, &text, |top, context| {
            let realms = top.sections("realm", context).into_iter();
            Self(realms.filter_map(|realm| read(realm, context)).collect())
        });
        publishers.map_err(|faults| {
            FileError::new(format!(
                "cannot use sources: {}. name a file of [[realm]] with its members",
                tomlfile::first(&faults)
            ))
        })
    }

    /// Adds a member of the realm with this name.
    #[must_use]
    pub fn member(mut self, realm: &str, node: NodeId) -> Self {
        self.realm(realm).members.push(node);
        self
    }

    /// Adds a node of an organisation.
    #[must_use]
    pub fn org(mut self, realm: &str, org: &str, node: NodeId) -> Self {
        let orgs = &mut self.realm(realm).orgs;
        match orgs.iter_mut().find(|(name, _)| name == org) {
            Some((_, nodes)) => nodes.push(node),
            None => orgs.push((org.to_owned(), vec![node])),
        }
        self
    }

    fn realm(&mut self, name: &str) -> &mut Realm {
        let found = self.0.iter().position(|realm| realm.name == name);
        let index = found.unwrap_or_else(|| {
            self.0.push(Realm {
                name: name.to_owned(),
                ..Realm::default()
            });
            self.0.len() - 1
        });
        &mut self.0[index]
    }

    /// Replaces the file in one step. Its comments are not kept.
    ///
    /// # Errors
    /// A name is invalid, the list exceeds 1 MiB, or the file cannot be written.
    pub fn save(&self, file: impl AsRef<Path>) -> Result<(), FileError> {
        let file = file.as_ref();
        let refuse = |why: String| {
            FileError::new(format!("cannot save sources in {}: {why}", file.display()))
        };
        let text = self.text().map_err(refuse)?;
        let saved = StateFile::new(file).and_then(|file| file.replace(text.as_bytes()));
        saved.map_err(|error| refuse(error.to_string()).caused_by(error.io_kind()))
    }

    fn text(&self) -> Result<String, String> {
        let list = |nodes: &[NodeId]| -> String {
            nodes.iter().map(|id| format!("    \"{id}\",\n")).collect()
        };
        let mut tables = Vec::new();
        for realm in &self.0 {
            realm::parse(&realm.name)?;
            let (name, nodes) = (quoted(&realm.name), list(&realm.members));
            tables.push(format!("[[realm]]\nname = {name}\nmembers = [\n{nodes}]\n"));
            for (name, nodes) in &realm.orgs {
                check_org(name)?;
                let (name, nodes) = (quoted(name), list(nodes));
                tables.push(format!(
                    "[[realm.org]]\nname = {name}\nnodes = [\n{nodes}]\n"
                ));
            }
        }
        let text = tables.join("\n");
        match text.len() as u64 <= MAX_BYTES {
            true => Ok(text),
            false => Err("the list exceeds 1 MiB. use a realm key and records".to_owned()),
        }
    }

    /// Makes each realm's members the default callers of the node's services there.
    pub(crate) fn add_callers(&self, config: ClientConfig) -> ClientConfig {
        self.0.iter().fold(config, |config, realm| {
            config.listed_members(RealmId::of_name(&realm.name), &realm.members)
        })
    }

    /// Adds the publishers to a resolver.
    pub fn add_to(&self, mut resolver: StaticResolver) -> StaticResolver {
        for realm in &self.0 {
            let id = RealmId::of_name(&realm.name);
            resolver = resolver.realm(id);
            for node in &realm.members {
                resolver = resolver.member(id, *node);
            }
            for (name, nodes) in &realm.orgs {
                for node in nodes {
                    resolver = resolver.org(id, name.as_str(), *node);
                }
            }
        }
        resolver
    }

    /// Checks that the file lists the realm `name` and the organisation in `sources`. Otherwise a
    /// subscription could never accept a publisher.
    #[doc(hidden)]
    pub fn check(&self, file: &Path, name: &str, sources: &Sources) -> Result<(), FileError> {
        let found: Vec<&Realm> = self.0.iter().filter(|realm| realm.name == name).collect();
        let shown = file.display();
        if found.is_empty() {
            return Err(FileError::new(format!(
                "cannot subscribe: {shown} does not list realm {name:?}. add [[realm]] with name = {name:?} and its members"
            )));
        }
        let Sources::Org(org) = sources else {
            return Ok(());
        };
        let mut orgs = found.iter().flat_map(|realm| &realm.orgs);
        match orgs.any(|(name, _)| name == org) {
            true => Ok(()),
            false => Err(FileError::new(format!(
                "cannot subscribe: {shown} names no organisation {org:?} in realm {name:?}. add [[realm.org]] with name = {org:?} and its nodes"
            ))),
        }
    }
}

fn read(mut section: Section<'_>, context: &mut Context<'_>) -> Option<Realm> {
    let name = section.required("name", context, |name| {
        realm::parse(name).map(|_| name.to_owned())
    });
    let members = section.list("members", context, parse::node_id);
    let orgs = section.sections("org", context);
    section.end(context);
    let orgs = orgs.into_iter().filter_map(|mut org| {
        let name = org.required("name", context, |name| {
            check_org(name).map(|()| name.to_owned())
        });
        let nodes = org.list("nodes", context, parse::node_id);
        org.end(context);
        Some((name?, nodes))
    });
    let orgs = orgs.collect();
    Some(Realm {
        name: name?,
        members,
        orgs,
    })
}

fn check_org(name: &str) -> Result<(), String> {
    match topic::is_topic_segment(name) {
        true => Ok(()),
        false => Err("an organisation's name is one segment, such as acme".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidings::Source;
    use tidings::SourceAnswer;

    #[test]
    fn members_and_organisations_are_read_by_realm() {
        let [one, two] = [1, 2].map(|n| NodeId::new([n; 32]));
        let text = format!(
            "[[realm]]\nname = \"demo\"\nmembers = [\"{one}\"]\n\n[[realm.org]]\nname = \"acme\"\nnodes = [\"{two}\"]\n"
        );
        let read = tomlfile::parse(Path::new("s.toml"), &text, |top, context| {
            let realms = top.sections("realm", context);
            SourcesFile(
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
    fn a_saved_file_is_read_back_and_an_invalid_list_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sources.toml");
        let [one, two] = [1, 2].map(|n| NodeId::new([n; 32]));
        let sources = SourcesFile::default()
            .member("a \"b\"", one)
            .org("demo", "acme", one)
            .org("demo", "acme", two);
        sources.save(&file).unwrap();
        assert!(sources.clone().org("demo", "a/b", one).save(&file).is_err());
        assert!(sources.clone().member("", one).save(&file).is_err());
        assert_eq!(SourcesFile::load(&file), Ok(sources));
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
