//! The short help shows the first steps, and the other forms of help keep everything.

use std::collections::BTreeSet;

use crate::daily_use::site::Site;

/// The first four subcommands, each with an everyday flag and a rare one.
const FIRST: [(&str, &str, &str); 4] = [
    ("up", "--listen", "--mesh-name"),
    ("invite", "--revoke", "--stolen"),
    ("pub", "--message", "--tally"),
    ("sub", "--resume", "--complete-from"),
];

fn output(site: &Site, line: &str) -> String {
    site.start(line).exits(0).out()
}

/// The first long flag of each line.
fn flags<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let first_flag = |line: &'a str| {
        let mut words = line.split(|it: char| !it.is_ascii_lowercase() && it != '-');
        words.find(|word| word.starts_with("--"))
    };
    lines.filter_map(first_flag).collect()
}

fn flags_of_help(help: &str) -> BTreeSet<&str> {
    flags(
        help.lines()
            .filter(|line| line.starts_with("  -") || line.starts_with("      --")),
    )
}

/// The words that bash offers after `path`.
fn completions<'a>(script: &'a str, path: &str) -> impl Iterator<Item = &'a str> {
    let is_case = |line: &&str| line.trim().replace("__subcmd", "") == format!("{path})");
    let mut case = script.lines().skip_while(|line| !is_case(line));
    let words = case.nth(1).unwrap().split('"').nth(1).unwrap();
    words.split(' ')
}

#[test]
fn the_overview_starts_with_the_first_steps_and_lists_each_subcommand_once() {
    let site = Site::new();
    let script = output(&site, "completions bash");
    let mut all = Vec::from_iter(completions(&script, "tidings").filter(|it| !it.starts_with('-')));
    all.sort_unstable();
    let bare = site.start("").exits(2).err();
    for help in [output(&site, "--help"), output(&site, "-h"), bare] {
        let (tasks, _) = help.split_once("Options:").unwrap();
        let rows = tasks.lines().filter_map(|line| line.strip_prefix("  "));
        let mut listed = Vec::from_iter(rows.filter_map(|row| row.split(' ').next()));
        assert_eq!(listed[..4], FIRST.map(|(name, ..)| name));
        listed.sort_unstable();
        assert_eq!(listed, all);
    }
}

#[test]
fn the_short_help_of_each_first_step_fits_a_screen_and_has_an_example() {
    let site = Site::new();
    for (name, everyday, rare) in FIRST {
        let help = output(&site, &format!("{name} -h"));
        assert!(help.lines().count() < 24, "no row for the prompt: {help}");
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        let shown = flags_of_help(&help);
        assert!(shown.contains(everyday) && !shown.contains(rare), "{help}");
        assert!(
            help.contains(&format!("Examples:\n  tidings {name} ")),
            "{help}"
        );
        assert!(help.contains("see more with '--help'"), "{help}");
    }
}

#[test]
fn the_long_help_the_man_pages_and_the_completions_keep_every_flag() {
    let site = Site::new();
    let script = output(&site, "completions bash");
    output(&site, "man pages");
    for (name, everyday, rare) in FIRST {
        let mut all = flags(completions(&script, &format!("tidings__{name}")));
        // `up` hides the station's `--config`, but completions also offer hidden flags.
        all.retain(|flag| (name, *flag) != ("up", "--config"));
        assert!(all.is_superset(&[everyday, rare, "--verbose"].into()));
        let help = output(&site, &format!("{name} --help"));
        assert_eq!(flags_of_help(&help), all);
        let page = site
            .read(&format!("pages/tidings-{name}.1"))
            .replace("\\-", "-");
        assert_eq!(
            flags(page.lines().filter(|line| line.starts_with("\\fB-"))),
            all
        );
    }
    assert!(output(&site, "sub --help").contains("a saved position wins over --since"));
}
