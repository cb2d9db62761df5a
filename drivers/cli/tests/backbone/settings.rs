//! Addresses, credentials and limits.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

use async_nats::jetstream::stream::{Config, PersistenceMode};

use crate::backbone::nats::{LONG_RECORDS, Nats, log_stream};
use crate::backbone::watched::Watched;
use crate::common::{folder, publish, run, stderr};

pub(crate) const SECRET: &str = "hunter2";

/// Asserts that a station fails with one line, which contains `part` and no secret.
#[track_caller]
fn fails(flags: &[&str], part: &str) {
    let output = run(&[&["station", "--listen", "tcp://127.0.0.1:0"], flags].concat());
    let log = stderr(&output);
    assert!(
        !output.status.success() && log.lines().count() == 1,
        "{log}"
    );
    assert!(log.contains(part) && !log.contains(SECRET), "{log}");
}

#[track_caller]
pub(crate) fn fails_at(url: &str, flags: &[&str], part: &str) {
    fails(
        &[&["--backbone", url, "--backbone-realm", "demo"], flags].concat(),
        part,
    );
}

/// Writes `[station.backbone]` beside the secrets `right` and `wrong`, and returns the flag for it.
pub(crate) fn config(keys: &str) -> String {
    let folder = folder("backbone");
    for (name, text) in [
        ("right", format!("\u{feff}{SECRET}\r\n")),
        ("wrong", format!("{SECRET}!")),
    ] {
        fs::write(folder.join(name), text).unwrap();
        fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o600)).unwrap();
    }
    let file = folder.join("station.toml");
    fs::write(&file, format!("[station.backbone]\n{keys}")).unwrap();
    format!("--config={}", file.display())
}

#[test]
fn mistakes_in_the_settings_name_the_next_step() {
    // This server hangs up at once.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = listener.local_addr().unwrap();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let url = &format!("nats://{host}");
    fails_at(&format!("http://{host}"), &[], "nats://HOST:PORT");
    fails_at(
        &format!("nats://me:{SECRET}@{host}"),
        &[],
        "must not contain credentials",
    );
    fails(&["--backbone", url], "add --backbone-realm");
    fails(&["--backbone-realm", "demo"], "add --backbone nats://");
    for (flag, part) in [
        ("--backbone-name=a.b".into(), "a-z, 0-9 and -"),
        ("--mesh-name=a".into(), "replaces the mesh"),
        ("--data=records".into(), "stores the records itself"),
        (config("replicas = 6"), "1 to 5 replicas"),
        (config("domain = 'a.b'"), "a JetStream domain"),
        (config("user = 'me'"), "both user and password_file"),
        (config("tls_key = 'right'"), "both tls_cert and tls_key"),
        (config("token_file = 'absent'"), "absent"),
        (
            config("token_file = 'right'\nnkey_file = 'right'"),
            "keep only one",
        ),
        (config("creds_file = 'right'"), "a JWT and an NKey seed"),
        (
            config(&format!("password = '{SECRET}'")),
            "station.backbone.password",
        ),
        (
            config(&format!("servers = ['{SECRET}@{host}']")),
            "must not contain credentials",
        ),
    ] {
        fails_at(url, &[&flag], part);
    }
}

#[test]
fn only_the_right_credentials_log_in() {
    for (server, keys) in [
        ("user: me, password", "user = 'me'\npassword_file"),
        ("token", "token_file"),
    ] {
        let Some(nats) = Nats::start(&format!("authorization {{ {server}: {SECRET} }}")) else {
            return;
        };
        fails_at(&nats.url(), &[], "refused the login");
        fails_at(
            &nats.url(),
            &[&config(&format!("{keys} = 'wrong'"))],
            "refused the login",
        );
        let station = nats.station(&[&config(&format!("{keys} = 'right'"))]);
        assert_eq!(publish(&station, &[], "hello").0, 0);
    }
}

#[test]
fn a_server_without_jetstream_is_refused() {
    let Some(nats) = Nats::start_plain("") else {
        return;
    };
    fails_at(&nats.url(), &[], "JetStream is enabled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_with_other_settings_or_another_layout_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    nats.station(&["--backbone-batch-signatures"]);
    fails_at(&nats.url(), &[], "has batch signatures on");
    nats.edit(&log_stream(), |config| {
        config.description = Some("tidings layout 2".into());
    })
    .await;
    fails_at(&nats.url(), &[], "upgrade this station");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_made_by_hand_is_named() {
    for (name, part) in [
        (log_stream(), "set its description to \"tidings layout 1\""),
        ("mine".into(), "the stream mine stores tidings.default.log."),
    ] {
        let Some(nats) = Nats::start("") else { return };
        let config = Config {
            name,
            subjects: vec!["tidings.>".into()],
            ..Config::default()
        };
        nats.jetstream().await.create_stream(config).await.unwrap();
        fails_at(&nats.url(), &[], part);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_record_stream_that_can_discard_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    let station = Watched::start(&nats.url(), &[]);
    let original = nats.config(LONG_RECORDS).await;
    let changes: [(fn(&mut Config), _); 4] = [
        (|config| config.max_age /= 2, "max_age to 768 hours"),
        (|config| config.max_messages_per_subject = 9, "per_subject"),
        (|config| config.max_messages = 9, "discard policy to new"),
        (|config| config.max_bytes = 1 << 20, "discard policy to new"),
    ];
    for (change, part) in changes {
        nats.edit(LONG_RECORDS, |config| {
            config.clone_from(&original);
            change(config);
        })
        .await;
        fails_at(&nats.url(), &[], part);
    }
    station.complains("can discard revocations");
    nats.edit(LONG_RECORDS, |config| *config = original).await;
    station.reports("200 OK");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_stream_that_acknowledges_before_it_writes_is_refused() {
    let Some(nats) = Nats::start("") else { return };
    nats.station(&[]);
    let (mut config, jetstream) = (nats.config(LONG_RECORDS).await, nats.jetstream().await);
    config.persist_mode = Some(PersistenceMode::Async);
    jetstream.delete_stream(LONG_RECORDS).await.unwrap();
    jetstream.create_stream(config).await.unwrap();
    match nats.config(LONG_RECORDS).await.persist_mode {
        Some(_) => fails_at(&nats.url(), &[], "without persist_mode async"),
        // A server before 2.12 ignores the setting, so the stream is safe.
        None => assert_eq!(publish(&nats.station(&[]), &[], "hello").0, 0),
    }
}

#[test]
fn a_publication_above_max_payload_is_refused_with_the_limit() {
    let Some(nats) = Nats::start("max_payload: 8192") else {
        return;
    };
    let station = nats.station(&[]);
    assert_eq!(
        publish(&station, &[], &format!("{:7700}\n", "x").repeat(20)).0,
        0
    );
    let (code, log) = publish(&station, &[], &"x".repeat(8192));
    // An entry adds 28 bytes.
    assert!(code != 0 && log.replace(',', "").contains("8164"), "{log}");
}
