//! Promises about what a member, or the holder of a pass, may do.

use super::NARROW_SEAL;
use crate::common::numbers;
use crate::stories::Outcome;
use crate::stories::promises::realm::Cell;

promises! {
    the_rights_of_a_name_pass_to_its_replacement,
    a_key_returns_only_under_its_first_name,
    readers_cannot_write_and_no_wildcard_reads_a_forbidden_topic,
    a_pass_reads_only_its_filters_until_its_inviter_is_revoked,
    a_pass_gives_no_fact_from_before_its_since,
}

/// `security.md`, "Permissions"
fn the_rights_of_a_name_pass_to_its_replacement(cell: &mut Cell) -> Outcome {
    let rules = "--may-publish demo/acme/set=name:office --may-publish demo/acme/news=members \
                 --may-publish 'demo/sensors/*=own'";
    let realm = cell.open(&format!("{rules} {NARROW_SEAL}"), &["pump", "office"])?;
    realm.script(
        r#"$ grep -F 'demo/sensors/*=own' team/station.toml
        office$ pub demo/acme/news -m first
        pump$ pub demo/acme/news -m other
        pump$ pub demo/acme/set -m no => 4 not_permitted
        pump$ pub demo/sensors/pmup -m no => 4 not_permitted
        $ tidings who team | grep ^pump => 0 not_permitted on "demo/sensors/pmup"
        $ tidings who team --json => 0 "topic":"demo/sensors/pmup"
        $ tidings invite team --revoke office && mv office former && tidings invite team office
        office$ pub demo/sensors/office -m 1 ~> 0
        former$ pub demo/sensors/office -m 1 => 4 not_allowed
        office$ pub demo/acme/set -m second
        pump$ read 'demo/acme/*' --from name:office => not_listed office:first office:second
        $ tidings sub demo/acme/set --from name:office $AT => 2 --trust
        # A reader that stays empty says why.
        pump$ sub demo/acme/set --from org:acme --since 1h --until-now => 0 use --from invited
        pump$ sub demo/acme/set --from name:x --since 1h --until-now --json => 0 "name":"office"
        pump$ sub demo/acme/set --from name:ofice --since 1h --until-now 2>log
        $ grep -F 'its name is "office"' log && ! grep 'realm admit' log"#,
    )
}

/// `membership.md`, "Terms"
fn a_key_returns_only_under_its_first_name(cell: &mut Cell) -> Outcome {
    let realm = cell.open("", &["desk"])?;
    realm.script("$ cp -a team older && tidings invite team office")?;
    let id = realm.shell.id("office", "office/node.key")?;
    let refusal = "2 invite it as office, or invite a new key";
    let taken = "2 its first name office";
    let admit = format!("tidings realm admit --config team/operator.toml team/realm.key {id}");
    realm.script("$ tidings invite team --revoke office")?;
    for folder in ["team", "older"] {
        realm.script(&format!(
            "$ tidings invite {folder} intern --id {id} --for 8h => {refusal}
            $ tidings invite {folder} intern --id {id} --json => {refusal}
            $ tidings invite {folder} --id {id} --for 8h --json => {refusal}
            $ test ! -e {folder}/members/intern.id"
        ))?;
    }
    realm.script(&format!(
        r"$ printf 'bob\nintern {id}\n' >list && tidings invite older --names list => {refusal}
        $ test ! -e intern && test ! -e bob
        office$ pub demo/acme/a -m no => 4
        $ tidings invite team office --id {id} --for 1h --json
        $ tidings invite team intern --id {id} --for 8h => {refusal}
        $ tidings invite team --id {id} --for 2h --json
        office$ pub demo/acme/a -m hi
        desk$ read demo/acme/a ~> office:hi
        # Nor can it return while another key has its name.
        $ tidings invite team --revoke office && mv office former && tidings invite team office
        $ tidings invite team spare --id {id} => {taken}
        $ tidings invite team --json --id {id} => {taken}
        $ tidings realm admit older/realm.key {id} --config older/operator.toml => {taken}
        $ {admit} => {taken}
        $ test ! -e spare && test ! -e team/members/spare.id
        $ tidings invite team --list --former | grep {id} => 0 revoked
        $ tidings invite team --revoke office
        $ {admit} $(tidings id office/node.key) => {taken}
        $ {admit} => 0 returns as office"
    ))
}

/// `security.md`, "Permissions"
fn readers_cannot_write_and_no_wildcard_reads_a_forbidden_topic(cell: &mut Cell) -> Outcome {
    let rules = "--may-publish 'demo/**=name:office' --may-subscribe 'demo/**=name:office' \
                 --may-subscribe 'demo/news/**=members'";
    let realm = cell.open(&format!("{rules} {NARROW_SEAL}"), &["office", "spy"])?;
    let sub = |what: &str| realm.launch("spy", realm.far(), &format!("sub {what} --from open"));
    let reader = sub("'demo/news/*' --count 20").awaits("carried by");
    realm.script(
        "spy$ pub demo/news/x -m forged => 4 not_permitted
        spy$ pub demo/news/x -m forged --one => 4 not_permitted
        office$ pub demo/pay/x -m stored",
    )?;
    let mut spies = Vec::new();
    for filter in ["demo/**", "demo/*/x", "demo/pay/x", "*/pay/*", "**"] {
        for start in ["", "--since start", "--last"] {
            spies.push(sub(&format!("'{filter}' --realm demo {start}")).awaits("not_permitted"));
        }
    }
    realm.publish("office", realm.front(), "demo/pay/x", "live")?;
    realm.publish("office", realm.front(), "demo/news/x", "$(seq 0 19)")?;
    assert_eq!(reader.exits(0).out(), numbers(0, 20));
    for spy in spies {
        assert_eq!(spy.stops("-TERM", 4).out(), "");
    }
    let history = sub("'demo/news/**' --since start --until-now");
    assert_eq!(history.exits(0).out(), numbers(0, 20));
    realm.script("office$ read 'demo/pay/*' => office:live office:stored")
}

/// Invites the inviter `site`, and gives `page` a key. `sh pass FLAGS` then signs its pass.
const INVITER: &str = r#"$ tidings invite team site --inviter 'demo/**' --json >site.json
    $ mkdir page && tidings keygen key >id
    $ echo 'tidings invite site.json --id $(cat id) "$@" >page/node.toml' >pass"#;

/// `dashboards.md`, "What a pass allows", and `presence.md`, "Who may ask"
fn a_pass_reads_only_its_filters_until_its_inviter_is_revoked(cell: &mut Cell) -> Outcome {
    let realm = cell.open(&format!("--presence members {NARROW_SEAL}"), &["office"])?;
    realm.script(INVITER)?;
    realm.script(
        "office$ pub demo/acme/ann/mail -m sealed
        office$ pub demo/town/news -m clear
        $ sh pass --read 'demo/town/**'
        page$ read 'demo/town/**' --key key ~> office:clear
        $ sh pass --read 'demo/**'
        page$ read 'demo/**' --key key => office:clear office:sealed
        page$ who --key key => 4
        $ sh pass --read demo/_presence
        page$ who --key key => 0 office
        $ sh pass --read 'demo/acme/ann/**'
        page$ pub demo/acme/ann/mail -m forged --key key => 4 not_permitted
        page$ sub demo/acme/ann/mail --from open --key office/node.key => 2 the pass is for node",
    )?;
    for host in realm.serving() {
        let sub = "sub demo/acme/bob/mail --from invited --key key";
        realm.launch("page", host, sub).awaits("not_permitted");
    }
    let sub = "sub 'demo/acme/ann/**' --from invited --json --key key";
    let reader = realm.launch("page", realm.far(), sub).awaits("carried by");
    realm.publish("office", realm.front(), "demo/acme/ann/mail", "hello")?;
    let reader = reader.awaits("hello").awaits(r#""sealed":true"#);
    realm.script("$ tidings invite team --revoke site")?;
    reader.awaits("not_allowed");
    Ok(())
}

/// `dashboards.md`, "History"
fn a_pass_gives_no_fact_from_before_its_since(cell: &mut Cell) -> Outcome {
    let realm = cell.open("", &["office"])?;
    realm.script(INVITER)?;
    realm.script(
        "$ sh pass --read 'demo/acme/*'
        office$ pub demo/acme/mail -m first
        page$ sub 'demo/acme/*' --from invited --key key --since start --until-now --resume at
        office$ pub demo/acme/old -m early
        page$ read 'demo/acme/*' --key key --last ~> office:early office:first
        $ sh pass --read 'demo/acme/*' --since 0s
        office$ pub demo/acme/mail -m late
        page$ read 'demo/acme/*' --key key => office:late
        page$ read 'demo/acme/*' --key key --last => office:late",
    )?;
    let resumed = realm.read("page", realm.far(), "'demo/acme/*' --key key --resume at")?;
    assert_eq!((resumed.payloads(), resumed.gaps()), (vec!["late"], vec![]));
    Ok(())
}
