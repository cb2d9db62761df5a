//! `tidings record find`: asks the stations for signed membership records, so that an operator can
//! check what is in effect. It looks up a member, an organisation, one of its *delegates* (nodes
//! that speak for it) or its *distributors* (services for encryption keys).

use tidings::record::{Query, RecordError, Subject};

use super::args::FindArgs;
use super::inspect::{name, print_records};
use super::stations::Stations;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure};

pub(super) async fn run(args: FindArgs) -> Result<Exit, Failure> {
    let mut node_args = args.stations.load()?;
    if let Some(trust) = args.trust {
        node_args.trust = vec![trust];
    }
    let [(realm, _)] = node_args.trust[..] else {
        return Err(Failure::usage(
            "cannot choose a realm. pass --trust REALM=KEYID, as tidings realm id prints it",
        ));
    };
    // An organisation's record is its directory, and a distributor's is its advertisement.
    // `subject` only names the wanted record in an error.
    let (subject, query) = match (args.who.clone(), args.delegate, args.distributors) {
        (Subject::Member(node), None, false) => (args.who, Query::Member(realm, node)),
        (Subject::Directory(org), None, false) => (args.who, Query::Directory(realm, org)),
        (Subject::Directory(org), None, true) => (
            Subject::Advertisement(org.clone()),
            Query::Distributors(realm, org),
        ),
        (Subject::Directory(org), Some(node), _) => (
            Subject::Delegation(org.clone(), node),
            Query::Delegate(realm, org, node),
        ),
        _ => {
            return Err(Failure::usage(
                "cannot use --delegate or --distributors with a member. name an organisation as org:NAME",
            ));
        }
    };
    let stations = Stations::connect(node_args).await?;
    let found = stations.node.find_records(query).await;
    node::close(&stations.node).await;
    let records = found.map_err(|error| {
        // A result is never empty: `Denied` means that the stations have no valid record. After
        // any other error, the answer is unknown.
        let exit = match error {
            RecordError::Denied(_) => Exit::Refused,
            _ => Exit::NoStation,
        };
        Failure::new(exit, format!("cannot confirm {}: {error}", name(&subject)))
    })?;
    print_records(&records, args.json)
}
