//! Logins and permissions, and a NATS that starts late.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use data_encoding::BASE64URL_NOPAD;
use nkeys::KeyPair;
use serde_json::{Value, json};

use crate::backbone::headers::spoil;
use crate::backbone::nats::Nats;
use crate::backbone::settings::{SECRET, config, fails_at};
use crate::backbone::watched::Watched;
use crate::common::{publish, run, stderr};

/// Replaces the secret `right` of a configuration.
fn set_secret(flag: &str, secret: &str) {
    let file = Path::new(flag.strip_prefix("--config=").unwrap());
    fs::write(file.with_file_name("right"), secret).unwrap();
}

#[test]
fn a_station_waits_for_nats() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    nats.stop();
    let [station, stopped] = [(); 2].map(|()| Watched::spawn(&nats.url(), &[]));
    station.logs(&format!("NATS does not answer at {}", nats.address()));
    stopped.logs("waiting for NATS");
    assert_eq!(stopped.stop(), 0);
    nats.restart(|_| ());
    assert_eq!(publish(&station.ready(), &[], "hello").0, 0);
}

#[test]
fn a_changed_password_is_named_and_then_read_again() {
    let login = format!("authorization {{ user: me, password: {SECRET} }}");
    let Some(mut nats) = Nats::start(&login) else {
        return;
    };
    let flag = config("user = 'me'\npassword_file = 'right'");
    let station = Watched::start(&nats.url(), &[&flag]);
    nats.reconfigure(SECRET, "changed");
    station.complains("refused the login");
    set_secret(&flag, "changed");
    station.reports("200 OK");
    assert_eq!(publish(&station, &[], "hello").0, 0);
    assert!(!station.log().contains(SECRET));
}

#[test]
fn a_missing_permission_to_publish_is_named() {
    let user = "{ user: me, password: any, permissions { publish { deny: 'tidings.*.log.*' } } }";
    let Some(mut nats) = Nats::start("#login") else {
        return;
    };
    nats.station(&[]);
    let login = format!("authorization {{ users: [{user}] }}\nno_auth_user: me");
    nats.reconfigure("#login", &login);
    let refused = Watched::spawn(&nats.url(), &["--backbone-name=new"]);
    refused.logs("cannot join the backbone");
    refused.logs("let the NATS user publish");
    let station = Watched::start(&nats.url(), &[]);
    station.complains("Permissions Violation for Publish to \"tidings.default.log.");
    assert_eq!(station.counter("backbone_outages"), 0);
}

#[test]
fn an_nkey_logs_in() {
    let user = KeyPair::new_user();
    let login = format!(
        "authorization {{ users: [{{ nkey: {} }}] }}",
        user.public_key()
    );
    let Some(nats) = Nats::start(&login) else {
        return;
    };
    let flag = config("nkey_file = 'right'");
    set_secret(&flag, &KeyPair::new_user().seed().unwrap());
    fails_at(&nats.url(), &[&flag], "refused the login");
    set_secret(&flag, &user.seed().unwrap());
    assert_eq!(publish(&nats.station(&[&flag]), &[], "hello").0, 0);
}

#[test]
fn an_nkey_file_may_hold_other_lines_beside_the_seed() {
    let user = KeyPair::new_user();
    let (seed, public) = (user.seed().unwrap(), user.public_key());
    let Some(nats) = Nats::start(&format!(
        "authorization {{ users: [{{ nkey: {public} }}] }}"
    )) else {
        return;
    };
    let flag = config("nkey_file = 'right'");
    for text in [
        format!("{seed}\n{public}\n"),
        format!("# SUMMER\r\nSUMMER\r\n{public}\r\n  {seed} \r\n"),
        format!("-----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"),
    ] {
        set_secret(&flag, &text);
        assert_eq!(publish(&nats.station(&[&flag]), &[], "hello").0, 0);
    }
}

#[test]
fn a_login_file_without_a_seed_is_named_and_not_quoted() {
    let user = KeyPair::new_user();
    let cut = &user.seed().unwrap()[..50];
    for key in ["nkey_file", "creds_file"] {
        let flag = config(&format!("servers = ['127.0.0.1:1']\n{key} = 'right'"));
        for text in [&user.public_key(), cut, SECRET] {
            set_secret(&flag, text);
            let check = run(&["config", "check", flag.trim_start_matches("--config=")]);
            let log = stderr(&check);
            assert!(!check.status.success(), "{key}");
            assert!(log.contains("NKey seed") && !log.contains(text), "{log}");
            fails_at("nats://127.0.0.1:1", &[&flag], "NKey seed");
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_login_reads_past_a_malformed_header() {
    let user = KeyPair::new_user();
    let nkey = format!("users: [{{ nkey: {} }}]", user.public_key());
    let (token, password) = (
        format!("token: {SECRET}"),
        format!("user: me, password: {SECRET}"),
    );
    for (login, key, secret) in [
        (nkey, "nkey_file", user.seed().unwrap()),
        (token, "token_file", SECRET.into()),
        (password, "user = 'me'\npassword_file", SECRET.into()),
    ] {
        let Some(mut nats) = Nats::start("#login") else {
            return;
        };
        let warning = spoil(&nats);
        nats.reconfigure("#login", &format!("authorization {{ {login} }}"));
        let flag = config(&format!("{key} = 'right'"));
        set_secret(&flag, &secret);
        let station = Watched::start(&nats.url(), &[&flag]);
        station.logs(&warning);
        assert_eq!(publish(&station, &["--wait=100s"], "hello").0, 0);
    }
}

fn jwt(issuer: &KeyPair, subject: &KeyPair, kind: &str, mut claims: Value) -> String {
    (claims["type"], claims["version"]) = (kind.into(), 2.into());
    let header = json!({"typ": "JWT", "alg": "ed25519-nkey"});
    let body = json!({"iss": issuer.public_key(), "sub": subject.public_key(), "nats": claims});
    let [header, body] =
        [header, body].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes()));
    let signature = issuer.sign(format!("{header}.{body}").as_bytes()).unwrap();
    format!("{header}.{body}.{}", BASE64URL_NOPAD.encode(&signature))
}

fn creds(account: &KeyPair, user: &KeyPair, claims: Value) -> String {
    format!(
        "-----BEGIN NATS USER JWT-----\r\n{}\r\n------END NATS USER JWT------\n\nKeep this private.\n\n\
         -----BEGIN USER NKEY SEED-----\n{}\n------END USER NKEY SEED------\n",
        jwt(account, user, "user", claims),
        user.seed().unwrap(),
    )
}

#[test]
fn a_login_that_can_be_replayed_needs_tls_beyond_loopback_even_with_plaintext() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    // 0.0.0.0 is no loopback address, but a station that dialled it would reach the listener.
    let (local, remote) = (format!("127.0.0.1:{port}"), format!("0.0.0.0:{port}"));
    let (account, user) = (KeyPair::new_account(), KeyPair::new_user());
    let [bearer, signing] =
        [true, false].map(|is| creds(&account, &user, json!({"bearer_token": is})));
    for (key, secret, is_replayable) in [
        ("user = 'me'\npassword_file", SECRET, true),
        ("token_file", SECRET, true),
        ("creds_file", &bearer, true),
        ("creds_file", &signing, false),
        ("nkey_file", &user.seed().unwrap(), false),
    ] {
        for (servers, is_exposed) in [
            (format!("'nats://{remote}'"), true),
            (format!("'nats://{local}', '{remote}'"), true),
            (format!("'nats://{remote}', 'tls://{local}'"), false),
            (format!("'{local}', 'localhost:1', '[::1]:1'"), false),
        ] {
            let flag = config(&format!(
                "servers = [{servers}]\nplaintext = true\n{key} = 'right'"
            ));
            set_secret(&flag, secret);
            let check = run(&["config", "check", flag.trim_start_matches("--config=")]);
            let (log, is_refused) = (stderr(&check), is_replayable && is_exposed);
            assert_eq!(check.status.success(), !is_refused, "{key} {servers} {log}");
            if is_refused {
                assert!(log.contains("as tls://HOST:PORT"), "{log}");
                fails_at(&format!("nats://{remote}"), &[&flag], "needs TLS");
            }
        }
    }
    assert!(listener.accept().is_err());
}

#[test]
fn a_creds_file_logs_in() {
    let (operator, user) = (KeyPair::new_operator(), KeyPair::new_user());
    let [system, account] = [(); 2].map(|()| KeyPair::new_account());
    let limits = json!({
        "subs": -1, "data": -1, "payload": -1, "conn": -1, "streams": -1, "consumer": -1,
        "disk_storage": -1, "mem_storage": -1,
    });
    let entry = |key: &KeyPair, claims| {
        format!(
            "{}: '{}'",
            key.public_key(),
            jwt(&operator, key, "account", claims)
        )
    };
    let Some(nats) = Nats::start(&format!(
        "operator: '{}'\nsystem_account: {}\nresolver: MEMORY\nresolver_preload {{\n{}\n{}\n}}",
        jwt(&operator, &operator, "operator", json!({})),
        system.public_key(),
        entry(&system, json!({})),
        entry(&account, json!({"limits": limits})),
    )) else {
        return;
    };
    let flag = config("creds_file = 'right'");
    let claims = json!({"subs": -1, "data": -1, "payload": -1});
    set_secret(&flag, &creds(&account, &user, claims));
    assert_eq!(publish(&nats.station(&[&flag]), &[], "hello").0, 0);
}
