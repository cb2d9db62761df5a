//! Arranges the help by task, and shortens `-h` of the four subcommands that a new user needs.
//!
//! Only a run that prints help uses this. Parsing, man pages and completions use the plain
//! definition, so nothing here can take a flag away from them.

use clap::{Arg, Command};

/// The subcommands by task. Those that are not listed here appear under [`OTHER_TASKS`].
const TASKS: [(&str, &[&str]); 5] = [
    ("Start here", &["up", "invite", "pub", "sub"]),
    (
        "Look into facts and notices",
        &["explain", "verify", "outbox"],
    ),
    (
        "Operate stations",
        &["station", "top", "who", "config", "data"],
    ),
    (
        "Manage keys and members without up",
        &[
            "keygen",
            "id",
            "group",
            "realm",
            "org",
            "record",
            "distributor",
        ],
    ),
    ("Try and test", &["demo", "bench", "conformance"]),
];
const OTHER_TASKS: &str = "More";

/// What `-h` shows of a subcommand. It must fit 24 rows of 80 columns.
struct Summary {
    name: &'static str,
    /// The everyday flags and the arguments, each with a short description.
    flags: &'static [(&'static str, &'static str)],
    examples: [&'static str; 2],
}

const SUMMARIES: [Summary; 4] = [
    Summary {
        name: "up",
        flags: &[
            ("group", "The sealed group of a new folder: REALM/NAME"),
            ("listen", "Where to listen [default: tcp://127.0.0.1:7400]"),
            ("metrics", "Serve /metrics, /healthz and /status over HTTP"),
            (
                "websocket",
                "Also accept nodes over WebSocket, for browsers",
            ),
            ("keep", "How long to keep the history, such as 30d"),
            ("keep-last", "Keep the last value of these topics for ever"),
        ],
        examples: [
            "tidings up team --group demo/acme --keep 7d",
            "tidings up team --listen tls://0.0.0.0:7400",
        ],
    },
    Summary {
        name: "invite",
        flags: &[
            ("names", "Invite one member for each line of this file"),
            ("host", "The name at which the member reaches this host"),
            ("for", "End the invitation after this time, at most 30d"),
            ("outbox", "Let the member store its facts while offline"),
            ("json", "Print the invitation as JSON, and write no folder"),
            ("list", "Show each member's name, id, state and end"),
            ("renew", "Restore a lapsed membership"),
            ("revoke", "Remove the member"),
        ],
        examples: [
            "tidings invite team alice",
            "tidings invite team --revoke alice",
        ],
    },
    Summary {
        name: "pub",
        flags: &[
            ("message", "Publish this text instead of each line of FILE"),
            ("json", "Publish each JSON value"),
            ("raw", "Publish the whole input as one byte string"),
            ("clear", "Remove the topic's last value"),
            (
                "outbox",
                "Keep facts in this folder until a station has them",
            ),
            ("config", "The node.toml or the JSON from tidings invite"),
            ("station", "A station [default: tcp://127.0.0.1:7400]"),
        ],
        examples: [
            "tidings pub demo/acme/news --config alice/node.toml -m hello",
            "tail -f app.log | tidings pub demo/acme/log --config alice/node.toml",
        ],
    },
    Summary {
        name: "sub",
        flags: &[
            (
                "filter",
                "A topic or a quoted filter: * is one segment, a final ** the rest",
            ),
            ("from", "Whom to accept: invited, members, node:ID or open"),
            (
                "resume",
                "Save the position in this file, and resume from it",
            ),
            (
                "since",
                "Begin in the history: start, an age (2h) or a time",
            ),
            ("last", "Begin with the newest fact of each topic"),
            ("until", "Print only the history before this age or time"),
            ("until-now", "Exit when the history has been printed"),
            ("json", "Print one JSON object per fact or notice"),
            ("config", "The node.toml or the JSON from tidings invite"),
            ("station", "A station [default: tcp://127.0.0.1:7400]"),
        ],
        examples: [
            "tidings sub demo/acme/news --config alice/node.toml --from invited",
            "tidings sub 'demo/acme/**' --config alice/node.toml --from invited --since 2h",
        ],
    },
];

/// Returns the same command line with the arranged help.
pub(super) fn arrange(mut root: Command) -> Command {
    let globals = Vec::from_iter(
        root.get_arguments()
            .filter(|arg| arg.is_global_set())
            .cloned(),
    );
    for summary in &SUMMARIES {
        // A subcommand's own copy of a global flag can be hidden without hiding it elsewhere.
        root = root.mut_subcommand(summary.name, |command| {
            summary.apply(command.args(&globals))
        });
    }
    let tasks = list_tasks(root.clone());
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{tasks}Options:\n{{options}}{{after-help}}"
    ))
}

impl Summary {
    fn apply(&self, command: Command) -> Command {
        let examples = format!("Examples:\n  {}", self.examples.join("\n  "));
        command
            .mut_args(|arg| self.shorten(arg))
            .after_help(examples)
    }

    fn shorten(&self, arg: Arg) -> Arg {
        let name = arg.get_long().unwrap_or_else(|| arg.get_id().as_str());
        match self.flags.iter().find(|(flag, _)| *flag == name) {
            Some(&(_, short)) => {
                let full = arg.get_long_help().or_else(|| arg.get_help()).cloned();
                arg.long_help(full.unwrap_or_default()).help(short)
            }
            None if arg.is_positional() => arg,
            None => arg.hide_short_help(true),
        }
    }
}

/// Clap can group flags under headings, but not subcommands.
fn list_tasks(mut root: Command) -> String {
    // This adds the subcommand `help`.
    root.build();
    let mut others = Vec::from_iter(root.get_subcommands().map(Command::get_name));
    let width = others.iter().map(|name| name.len()).max().unwrap_or(0);
    others.retain(|name| TASKS.iter().all(|(_, names)| !names.contains(name)));
    let mut text = String::new();
    for (task, names) in TASKS.into_iter().chain([(OTHER_TASKS, &others[..])]) {
        text += &format!("{task}:\n");
        // A build may lack the feature of a subcommand.
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().cloned().unwrap_or_default();
            text += &format!("  {:width$}  {about}\n", command.get_name());
        }
        text.push('\n');
    }
    text
}
