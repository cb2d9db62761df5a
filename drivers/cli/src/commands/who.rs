//! `tidings who`: lists the members of a private realm (a namespace of topics for members only),
//! and whether each is connected. With `--follow`, it then prints each change.
//!
//! The command waits for no decryption keys, so it needs no distributor (key server). With the
//! folder of `tidings up`, it asks with the realm's own key, which needs no `--presence` rule at
//! the stations, and to which they also tell why a member is silent.

mod operator;
mod rows;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use tidings::presence::{Change, Member};
use tidings::record::{Query, Record, Statement};
use tidings::{LinkError, LinkStatus, NodeId, RealmId};
use tidings_common::files::GrantSource;
use tidings_tokio::{Node, NodeError, Presence};
use tokio::time::timeout;

use self::operator::Operator;
use self::rows::{Layout, Row};
use crate::settings::node_args::NodeArgs;
use crate::startup::node;
use crate::terminal::exit::{Exit, Failure, output_failed, write_output};
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::activity::Activity;
use crate::values::{parse, realm};

/// How long the list may make no progress. It exceeds the 30 s after which a view goes on without
/// one silent station.
const LIST_TIMEOUT: Duration = Duration::from_secs(40);
/// How often `--follow` looks for missing stations, which cause no change by themselves.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The most nameless members that are looked up as possible distributors.
const MAX_LOOKUPS: usize = 16;

#[derive(Debug, Args)]
#[command(
    mut_arg("epochs", |arg| arg.hide(true)),
    mut_arg("key", |arg| arg.help("The key file of a member, or of the realm")),
    mut_arg("realm", |arg| arg.help("The realm [default: that of DIR or --config]")),
    mut_arg("wait", |arg| arg.help("How long to wait for a station, and for its list to advance [default: 5s for a host to answer and 30s once it has, 40s for the list]")),
    after_help = "The operator's list also shows when a station last accepted a fact of each member, its last \
refusal with the topic, and its clock if that was over a minute off when it connected. Calls and tallies are no \
facts, and a station's restart forgets all three. The changes of --follow lack them. The operator \
also sees the folder's members that no station knows, as not_listed or lapsed.\n\n\
JSON has name, id, state, reason and since, which is null for those members. The operator also gets \
last_fact or no_fact_since, last_refusal and clock_offset_ms. Times are in Unix milliseconds. With \
--follow, a membership that ends has the state removed.\n\nExamples:\n  tidings who team --offline-for 1h\n  tidings who --config desk/node.toml --follow"
)]
pub(crate) struct WhoArgs {
    /// The folder of tidings up, to ask as its operator; a member passes --config instead, and
    /// needs the stations' --presence
    #[arg(value_parser = parse::path_flag(), conflicts_with_all = ["config", "key", "realm"])]
    dir: Option<PathBuf>,
    /// Print one JSON object per member
    #[arg(long)]
    json: bool,
    /// After the list, print each change until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// List only the members that have been offline for this long, or that no station has seen
    #[arg(long, value_name = "TIME", value_parser = parse::duration, conflicts_with = "follow")]
    offline_for: Option<Duration>,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs `tidings who`.
pub(crate) async fn run(mut args: WhoArgs) -> Result<Exit, Failure> {
    if let Some(dir) = &args.dir {
        args.node.config = Some(operator::config_in(dir)?);
    }
    args.node.apply_config()?;
    let operator = Operator::of(&args.node)?;
    let name = realm_name(&args.node)?;
    let mut config = args.node.merged();
    config.realm = Some(name.to_owned());
    if let Some(operator) = &operator {
        config.key = Some(operator.key_file());
    }
    // A node shows its pass only when it joins the group.
    if matches!(config.grants(), Some(GrantSource::Pass(..))) {
        config.group.clone_from(&args.node.file.group);
    }
    // A view waits for as long as its node resends.
    let patience = args.node.wait.unwrap_or(LIST_TIMEOUT);
    let node = node::start_with(config.subscriber()?.resend_for(patience))?;
    let result = Shutdown::cancels(list(&node, name, &args, operator.as_ref())).await;
    node::close(&node).await;
    result.unwrap_or(Ok(Exit::Done))
}

fn realm_name(args: &NodeArgs) -> Result<&str, Failure> {
    let of_group = args
        .file
        .group
        .as_deref()
        .map(|group| realm::name(None, group));
    let name = args.realm.as_deref().or(of_group).ok_or_else(|| {
        Failure::usage(
            "cannot choose a realm. name the folder of tidings up, or pass a member's --config or --realm",
        )
    })?;
    realm::select(Some(name), name).map(|_| name)
}

async fn list(
    node: &Node,
    realm: &str,
    args: &WhoArgs,
    operator: Option<&Operator>,
) -> Result<Exit, Failure> {
    node::wait_for_station(node, &args.node, args.node.wait).await?;
    let view = node.presence(realm).await.map_err(|error| {
        let exit = match error {
            NodeError::NoPresence(_) => Exit::Refused,
            _ => Exit::NoStation,
        };
        Failure::new(exit, format!("cannot list the members of {realm}: {error}"))
    })?;
    let members = view.members();
    let mut coverage = Coverage {
        node,
        stations: args.node.stations.len(),
        warning: None,
    };
    coverage.check(&view);

    let mut services = distributors(node, RealmId::of_name(realm), &args.node, &members).await;
    let mut rows = Vec::from_iter(members.iter().map(Row::of));
    for row in &mut rows {
        row.activity = view.activity(row.id).map(Activity::in_view);
    }
    if let Some(operator) = operator {
        services.extend(operator.distributor());
        rows.extend(operator.unlisted(&members)?);
    }
    // The distributor of a further host has that host's name, and stays in the list.
    let prepare = |row: Row| (row.name.is_some() || !services.contains(&row.id)).then_some(row);
    let mut rows = Vec::from_iter(rows.into_iter().filter_map(prepare));
    rows.sort();
    let summary = rows::summary(&rows) + &coverage.remark_on_spares();
    if let Some(time) = args.offline_for {
        rows.retain(|row| row.may_be_offline_for(time));
    }

    let layout = Layout::new(args.json, &rows);
    let mut written = write_output(&String::from_iter(rows.iter().map(|row| layout.line(row))));
    log(summary);
    if args.follow && written.is_ok() {
        let print = |row| prepare(row).map_or(Ok(()), |row| write_output(&layout.line(&row)));
        written = follow(&view, members, coverage, print).await;
    }
    written.map_or_else(|error| output_failed(&error), |()| Ok(Exit::Done))
}

/// The nameless members that distribute the group's keys. A failed lookup only leaves one listed.
async fn distributors(
    node: &Node,
    realm: RealmId,
    args: &NodeArgs,
    members: &[Member],
) -> BTreeSet<NodeId> {
    let group = args.file.group.as_deref().unwrap_or_default();
    let Some(org) = group.split('/').nth(1) else {
        return BTreeSet::new();
    };
    let nameless = members.iter().filter(|member| member.name.is_none());
    let find = |member: &Member| node.find_records(Query::Delegate(realm, org.into(), member.id));
    let found = join_all(nameless.take(MAX_LOOKUPS).map(find)).await;
    let distributor = |record: Record| match record.statement() {
        Statement::Delegation {
            node, distributor, ..
        } => distributor.then_some(*node),
        _ => None,
    };
    found
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(distributor)
        .collect()
}

/// Prints the changes. They begin with all members, so this skips those that are already `listed`.
async fn follow(
    view: &Presence,
    listed: Vec<Member>,
    mut coverage: Coverage<'_>,
    print: impl Fn(Row) -> io::Result<()>,
) -> io::Result<()> {
    let mut listed = BTreeMap::from_iter(listed.into_iter().map(|member| (member.id, member)));
    loop {
        let change = timeout(CHECK_INTERVAL, view.changed()).await;
        coverage.check(view);
        let row = match change {
            Ok(Some(Change::Set(member))) => {
                if listed.remove(&member.id).is_some_and(|old| old == member) {
                    continue;
                }
                Row::of(&member)
            }
            Ok(Some(Change::Removed(member))) => Row::removed(&member),
            Ok(None) => return Ok(()),
            _ => continue,
        };
        print(row)?;
    }
}

/// Logs when the list stops covering all stations, and when it covers them again.
struct Coverage<'a> {
    node: &'a Node,
    stations: usize,
    warning: Option<String>,
}

impl Coverage<'_> {
    fn check(&mut self, view: &Presence) {
        let spares = self.spares();
        let missing = view.missing_stations().saturating_sub(spares);
        let all = self.stations - spares;
        let warning = (missing > 0).then(|| {
            let cause = view.obstacle().map(|obstacle| format!(": {obstacle}"));
            format!(
                "warning: no list from {missing} of {all} stations, so a member that shows as offline may be connected{}",
                cause.unwrap_or_default()
            )
        });
        if warning != self.warning {
            log(warning.as_deref().unwrap_or("all stations answer again"));
            self.warning = warning;
        }
    }

    /// What the summary says in place of a warning. A name server's fault looks like a spare too.
    fn remark_on_spares(&self) -> String {
        match self.spares() {
            0 => String::new(),
            spares => format!(
                " (without {spares} of {} stations, which seem to be spares: their names do not resolve, or lead to another key)",
                self.stations
            ),
        }
    }

    fn spares(&self) -> usize {
        let links = self.node.status().links;
        links.iter().filter(|link| is_spare(link)).count()
    }
}

/// Whether a station has never answered, and its address does not lead to its key.
fn is_spare(link: &LinkStatus) -> bool {
    let failure = link
        .dial_failure
        .or_else(|| link.last_error.map(LinkError::text));
    link.links == 0 && matches!(failure, Some("unknown_host" | "wrong_station"))
}
