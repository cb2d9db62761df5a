//! NATS beyond loopback needs TLS, unless the operator allows plaintext.
//!
//! 0.0.0.0 is no loopback address, but a connection to it reaches a test's server on 127.0.0.1.

use std::net::TcpListener;

use crate::backbone::nats::Nats;
use crate::backbone::settings::{config, fails_at};
use crate::backbone::watched::Watched;
use crate::common::{publish, run, stderr};
use crate::daily_use::site::Site;

const STEP: &str = "tls://HOST:PORT, or on a private network pass --backbone-plaintext";

/// Runs `attempt` with the address of a listener, and asserts that nothing has dialled it.
fn without_dialling(attempt: impl FnOnce(&str)) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    attempt(&format!("nats://0.0.0.0:{port}"));
    assert!(listener.accept().is_err());
}

#[test]
fn a_station_is_refused_before_it_dials() {
    without_dialling(|url| {
        let local = url.replace("0.0.0.0", "127.0.0.1");
        for (keys, is_refused) in [
            (format!("servers = ['{url}']"), true),
            (format!("servers = ['{local}', '{url}']"), true),
            ("servers = ['nats.example']".into(), true),
            (format!("servers = ['{url}']\nplaintext = true"), false),
            (format!("servers = ['{url}', 'tls://localhost']"), false),
            (
                format!("servers = ['{local}', 'localhost', '[::1]:1']"),
                false,
            ),
        ] {
            let flag = config(&keys);
            let check = run(&["config", "check", flag.trim_start_matches("--config=")]);
            let log = stderr(&check);
            assert_eq!(check.status.success(), !is_refused, "{keys} {log}");
            assert_eq!(log.contains(STEP), is_refused, "{keys} {log}");
        }
        fails_at(url, &[], STEP);
        fails_at(&format!("{local},{url}"), &[], STEP);
    });
}

#[test]
fn up_a_backup_and_an_upload_are_refused_before_they_dial() {
    without_dialling(|url| {
        let site = Site::new();
        let line = "station --listen tcp://127.0.0.1:0 --data data --keep demo=7d";
        site.start(line).awaits("Ctrl-C").stops("-TERM", 0);
        for (line, code) in [
            ("data backup data copy --backbone-realm demo", 1),
            ("data upload data --backbone-realm demo", 2),
            (
                "up team --group demo/acme --keep demo=7d --listen tcp://127.0.0.1:0",
                2,
            ),
        ] {
            let refused = site.start(&format!("{line} --backbone {url}"));
            refused.exits(code).logged(STEP);
        }
    });
}

#[cfg(feature = "backbone")]
#[test]
fn a_program_is_refused_before_it_dials() {
    use tidings_nats::{Backbone, BackboneError};
    use tidings_tokio::{RealmId, StationServer, generate_key};

    without_dialling(|url| {
        let backbone = Backbone::new([url]).unwrap();
        let backbone = backbone.realm(RealmId::of_name("demo"));
        assert_eq!(backbone.clone().allow_plaintext(true).check(), Ok(()));
        let station = StationServer::builder(generate_key().unwrap());
        let start = backbone.start(station.listen("tcp://127.0.0.1:0").unwrap());
        let error = tokio::runtime::Runtime::new()
            .unwrap()
            .block_on(start)
            .err();
        assert!(
            matches!(error, Some(BackboneError::Setting(why)) if why.contains("allow_plaintext")),
            "{error:?}"
        );
    });
}

#[test]
fn the_flag_allows_the_servers_of_a_file() {
    let Some(nats) = Nats::start("") else { return };
    let url = nats.url().replace("127.0.0.1", "0.0.0.0");
    let file = config(&format!("servers = ['{url}']\nrealms = ['demo']"));
    let station = Watched::start(&url, &[&file, "--backbone-plaintext"]);
    assert_eq!(publish(&station, &[], "hello").0, 0);
}

#[test]
#[ignore = "slow"]
fn a_folder_of_up_needs_the_flag_once() {
    let Some(nats) = Nats::start("") else { return };
    let site = Site::new();
    let flags = "--group demo/acme --keep demo=7d --listen tcp://127.0.0.1:PORT";
    let serve = |line: &str| site.start(line).awaits("is ready").stops("-TERM", 0);
    serve(&format!("up team {flags} --backbone {}", nats.url()));
    let (file, port) = ("team/station.toml", nats.address().port());
    let remote = format!("nats://0.0.0.0:{port}");
    site.write(file, site.read(file).replace(&nats.url(), &remote));

    site.start("up team").exits(2).logged(STEP);
    serve("up team --backbone-plaintext");
    serve("up team");
    site.start("data backup team copy").exits(0);
}
