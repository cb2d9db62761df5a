//! What `verify` refuses without `--complete`, and which honest exports it still passes.

use super::Realm;
use super::verdicts::{ONLINE, without};
use crate::common::raw_publisher::wall;
use crate::daily_use::site::Site;

#[test]
fn complete_is_refused_without_a_time_or_without_publishers() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "paid\n");
    realm.export("export", "", 0);
    let require = format!("--require {}", realm.id("app"));
    for weak in [
        "--complete",
        "--complete=1h",
        &format!("--complete {require}"),
        &format!("--complete=start {require}"),
    ] {
        let refused = realm.verify(&format!("export {weak}")).exits(2);
        refused.logged("write --complete=1h").logged("--require ID");
    }
    let strong = format!("export --complete=1h {require}");
    realm.verify(&strong).exits(0);
}

#[test]
fn a_removed_fact_fails_if_a_tally_of_the_file_lists_it() {
    let realm = Realm::start(Site::new());
    realm.publish("a", "paid\nrefunded\n");
    let export = realm.export("export", "", 0);
    realm.site.write("short", without(&export, "refunded"));
    let short = realm.verify("short").exits(1);
    short.logged("number 2 is missing").logged("app (");
    realm.verify("export").exits(0);
}

#[test]
#[ignore = "slow"]
fn honest_parts_of_a_history_pass_and_last_values_do_with_their_flag() {
    let Some(site) = Site::shifted() else { return };
    let realm = Realm::start(site);
    let live = realm.read("--json").awaits("carried by");
    let running = realm.publisher("app", "a", "--tally 15m").feed("one\n");
    let live = live.awaits("one");
    let since = tidings_common::formats::times::utc(wall() + 1);
    running.feed("two\nthree\n").exits(0);
    drop(live);
    let realm = realm.restart(|site| site.shift("+30m"));
    realm.publish("b", "four\nfive\n");
    let export = |filter: &str, start: &str| {
        let read = format!("sub {filter} {ONLINE} {start} --until-now --json --signed");
        let export = realm.site.start(&read).exits(0).out();
        realm.site.write("export", &export);
        export
    };

    let tallied = "--complete --complete-from 0s --since";
    let later = export("demo/acme/**", &format!("{tallied} {since}"));
    assert!(later.contains("signed_tally") && !later.contains(r#""one""#));
    realm.verify("export").exits(0);
    realm.site.write("short", without(&later, r#""four""#));
    realm.verify("short").exits(1).logged("number 1 is missing");

    let narrow = export("demo/acme/b", &format!("{tallied} start"));
    assert!(narrow.contains("signed_tally"));
    realm.verify("export").exits(0);

    export("demo/acme/**", "--last");
    realm.verify("export").exits(1).logged("pass --last");
    let report = realm.verify("export --last").exits(0).out();
    assert!(report.contains("verified 2,") && !report.contains("warning"));
}
