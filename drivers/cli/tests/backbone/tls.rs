//! TLS to NATS, and the servers that a station accepts from a cluster's announcements.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::backbone::headers::spoil;
use crate::backbone::nats::{Nats, program};
use crate::backbone::settings::{SECRET, config, fails_at};
use crate::backbone::watched::Watched;
use crate::common::{TIMEOUT, folder, publish, wait_until};

const BY_ADDRESS: &str = "IP:127.0.0.1";
const PASSWORD: &str = "user = 'me'\npassword_file = 'right'";
const FIRST: &str = "handshake_first: true";
const NO_FAILOVER: &str = "cannot fail over";

/// A self-signed certificate and its key.
struct Certificate {
    file: PathBuf,
    key: PathBuf,
}

impl Certificate {
    fn new(names: &str) -> Option<Self> {
        let folder = folder("certificate");
        let [file, key] = ["pem", "key"].map(|name| folder.join(name));
        let flags = "req -x509 -newkey ed25519 -nodes -subj /CN=test -config /dev/null -addext";
        let mut command = Command::new(program("openssl")?);
        command.args(flags.split(' '));
        command.arg(format!("subjectAltName={names}"));
        command.arg("-out").arg(&file).arg("-keyout").arg(&key);
        assert!(command.output().unwrap().status.success());
        Some(Self { file, key })
    }

    /// Signs it again, with a validity that ends at once.
    fn expire(&self) {
        let mut command = Command::new(program("openssl").unwrap());
        command.args(["x509", "-days", "0", "-in"]).arg(&self.file);
        let signed = command.arg("-signkey").arg(&self.key).output().unwrap();
        assert!(signed.status.success());
        fs::write(&self.file, signed.stdout).unwrap();
        // It is still valid during its last second.
        thread::sleep(Duration::from_secs(2));
    }

    /// The settings of a server that presents it. `more` has further keys of its block `tls`.
    fn server(&self, more: &str) -> String {
        let Self { file, key } = self;
        format!("tls {{ cert_file: {file:?}, key_file: {key:?}, timeout: 60\n{more} }}")
    }

    /// The flag of a station that trusts it. `more` has further keys of the backbone.
    fn trusted(&self, more: &str) -> String {
        config(&format!("tls_ca = {:?}\n{more}", self.file))
    }
}

/// Reads what a server sends before TLS.
fn greeting(server: &TcpStream) -> Option<Value> {
    let mut line = String::new();
    BufReader::new(server).read_line(&mut line).ok()?;
    serde_json::from_str(line.strip_prefix("INFO ")?).ok()
}

/// Starts three servers, and waits until the first one announces them all. Also returns whether it
/// repeats that inside TLS.
fn cluster(names: &str) -> Option<(Vec<Nats>, Certificate, bool)> {
    let certificate = Certificate::new(names)?;
    let servers = Nats::cluster_with(&certificate.server(""))?;
    let info = || greeting(&TcpStream::connect(servers[0].address()).unwrap()).unwrap();
    wait_until(|| info()["connect_urls"].as_array().map(Vec::len) == Some(3));
    let announces_in_tls = servers[0].minor_version() >= 12;
    Some((servers, certificate, announces_in_tls))
}

#[track_caller]
fn assert_serves(station: &Watched) {
    assert_eq!(publish(station, &["--wait=100s"], "hello").0, 0);
    assert!(!station.log().contains(NO_FAILOVER));
}

#[test]
fn tls_verifies_both_sides() {
    let [Some(ours), Some(other)] = [BY_ADDRESS; 2].map(Certificate::new) else {
        return;
    };
    let Certificate { file, key } = &ours;
    let Some(nats) = Nats::start(&ours.server(&format!("ca_file: {file:?}, verify: true"))) else {
        return;
    };
    let client = format!("tls_cert = {file:?}\ntls_key = {key:?}");
    let url = nats.url();
    fails_at(&url, &[&other.trusted(&client)], "TLS to NATS failed");
    fails_at(&url, &[&ours.trusted("")], "cannot join the backbone");
    let station = nats.station(&[&ours.trusted(&client)]);
    assert_eq!(publish(&station, &[], "hello").0, 0);
}

#[test]
#[ignore = "slow"]
fn a_running_station_names_a_certificate_that_keeps_it_from_reconnecting() {
    let names = [BY_ADDRESS, "DNS:other.test", BY_ADDRESS];
    let [Some(right), Some(misnamed), Some(expired)] = names.map(Certificate::new) else {
        return;
    };
    expired.expire();
    let trusted = folder("authorities").join("pem");
    let pems = [&right, &misnamed, &expired].map(|it| fs::read(&it.file).unwrap());
    fs::write(&trusted, pems.concat()).unwrap();
    let Some(mut nats) = Nats::start(&right.server("")) else {
        return;
    };
    let station = Watched::start(&nats.url(), &[&config(&format!("tls_ca = {trusted:?}"))]);
    for (wrong, cause) in [(expired, "expired"), (misnamed, "is not valid for")] {
        nats.reconfigure(&right.server(""), &wrong.server(""));
        station.complains(cause);
        station.reports("TLS to NATS failed");
        nats.reconfigure(&wrong.server(""), &right.server(""));
        assert_serves(&station);
        wait_until(|| station.is_healthy());
    }
}

/// Starts a server whose line `#first` can become [`FIRST`]. Only 2.10 and later know that key.
fn server_that_can_handshake_first() -> Option<(Nats, Certificate)> {
    let certificate = Certificate::new(BY_ADDRESS)?;
    let login = format!("authorization {{ user: me, password: {SECRET}, timeout: 60 }}");
    let nats = Nats::start(&format!("{login}\n{}", certificate.server("#first\n")))?;
    (nats.minor_version() >= 10).then_some((nats, certificate))
}

#[test]
#[ignore = "slow"]
fn a_station_with_tls_joins_and_rejoins_a_server_that_handshakes_first() {
    let Some((mut nats, certificate)) = server_that_can_handshake_first() else {
        return;
    };
    nats.reconfigure("#first", FIRST);
    let flag = certificate.trusted(PASSWORD);
    // Nothing listens on the second address.
    let station = Watched::start(&format!("{},127.0.0.1:1", nats.url()), &[&flag]);
    assert_serves(&station);
    nats.restart(|_| ());
    assert_serves(&station);
}

#[test]
#[ignore = "slow"]
fn a_station_names_what_keeps_it_from_a_server_that_handshakes_first() {
    let Some((mut nats, certificate)) = server_that_can_handshake_first() else {
        return;
    };
    let running = Watched::start(&nats.url(), &[&certificate.trusted(PASSWORD)]);
    nats.reconfigure("#first", FIRST);
    let plain = Watched::spawn(&nats.url(), &[&config(PASSWORD)]);
    plain.logs("handshake_first needs a tls:// address");
    running.complains("has changed its handshake_first; restart the station");
    assert!(!(plain.log() + &running.log()).contains(SECRET));

    let other = Certificate::new(BY_ADDRESS).unwrap();
    fails_at(
        &nats.url(),
        &[&other.trusted(PASSWORD)],
        "TLS to NATS failed",
    );
    let wrong = certificate.trusted(&PASSWORD.replace("right", "wrong"));
    fails_at(&nats.url(), &[&wrong], "refused the login");
}

#[test]
#[ignore = "slow"]
fn a_station_with_tls_reads_past_a_malformed_header() {
    let Some(certificate) = Certificate::new(BY_ADDRESS) else {
        return;
    };
    let Certificate { file, key } = &certificate;
    let flag = certificate.trusted(&format!("tls_cert = {file:?}\ntls_key = {key:?}"));
    for order in ["", FIRST] {
        let Some(mut nats) = Nats::start("#tls") else {
            return;
        };
        if order == FIRST && nats.minor_version() < 10 {
            return;
        }
        let warning = spoil(&nats);
        let more = format!("ca_file: {file:?}, verify: true\n{order}");
        nats.reconfigure("#tls", &certificate.server(&more));
        let station = Watched::start(&nats.url(), &[&flag]);
        station.logs(&warning);
        assert_serves(&station);
    }
}

#[test]
fn a_server_without_tls_is_refused_if_the_address_asks_for_tls() {
    let Some(nats) = Nats::start("") else { return };
    let url = format!("tls://{}", nats.address());
    fails_at(&url, &[], "does not offer it; check the certificates");
}

/// Listens on loopback, and passes each connection to `serve`.
fn listen(mut serve: impl FnMut(TcpStream) -> Option<()> + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming() {
            serve(stream.unwrap());
        }
    });
    address
}

/// Connects a station to a server, whose greeting then announces these `urls`.
fn relay(mut station: TcpStream, server: TcpStream, urls: &[String]) -> Option<()> {
    let mut info = greeting(&server)?;
    info["connect_urls"] = json!(urls);
    write!(station, "INFO {info}\r\n").ok()?;
    let upstream = (station.try_clone().ok()?, server.try_clone().ok()?);
    for (mut from, mut to) in [upstream, (server, station)] {
        thread::spawn(move || {
            io::copy(&mut from, &mut to).ok();
            to.shutdown(Shutdown::Both).ok();
        });
    }
    Some(())
}

#[test]
fn a_server_that_the_greeting_announces_gets_no_login_without_tls() {
    let Some(certificate) = Certificate::new(BY_ADDRESS) else {
        return;
    };
    let flag = certificate.trusted(PASSWORD);
    assert_announced_gets_no_password("tls", &certificate.server(""), &flag);
}

#[test]
fn a_password_for_loopback_goes_to_no_announced_server() {
    let flag = config(&format!("plaintext = true\n{PASSWORD}"));
    assert_announced_gets_no_password("nats", "", &flag);
}

#[test]
fn without_tls_an_announced_server_beyond_loopback_is_dialled_only_if_plaintext_is_allowed() {
    for is_allowed in [false, true] {
        let Some(mut nats) = Nats::start("") else {
            return;
        };
        // Each attempt to reconnect reports whether it has reached the announced server.
        let (refused, attempts) = mpsc::channel();
        let dialled = refused.clone();
        let announced = listen(move |_| dialled.send(true).ok());
        // 0.0.0.0 is no loopback address, but a station that dials it reaches the listener.
        let (server, urls) = (nats.address(), [format!("0.0.0.0:{}", announced.port())]);
        let listed = listen(move |station| match TcpStream::connect(server) {
            Ok(server) => relay(station, server, &urls),
            Err(_) => refused.send(false).ok(),
        });
        let flags = Vec::from_iter(is_allowed.then_some("--backbone-plaintext"));
        let _station = Watched::start(&format!("nats://{listed}"), &flags);
        nats.kill();
        // The station tries every server that it knows before it repeats one.
        let is_dialled = (0..5).any(|_| attempts.recv_timeout(TIMEOUT).unwrap());
        assert_eq!(is_dialled, is_allowed);
    }
}

/// Stops the only listed server, after its greeting has announced one without TLS.
fn assert_announced_gets_no_password(scheme: &str, settings: &str, flag: &str) {
    let login = format!("authorization {{ user: me, password: {SECRET}, timeout: 60 }}");
    let Some(mut nats) = Nats::start(&format!("{login}\n{settings}")) else {
        return;
    };
    // Each attempt to reconnect reports the first bytes that it has sent, if any.
    let (refused, attempts) = mpsc::channel();
    let received = refused.clone();
    let plain = listen(move |mut station| {
        station.write_all(b"INFO {}\r\n").ok()?;
        let mut bytes = [0; 1024];
        let len = station.read(&mut bytes).ok()?;
        let text = String::from_utf8_lossy(&bytes[..len]);
        received.send(text.into_owned()).ok()
    });
    let (server, urls) = (nats.address(), [format!("ws://{plain}"), plain.to_string()]);
    let listed = listen(move |station| match TcpStream::connect(server) {
        Ok(server) => relay(station, server, &urls),
        Err(_) => refused.send(String::new()).ok(),
    });
    let _station = Watched::start(&format!("{scheme}://{listed}"), &[flag]);
    nats.kill();
    // The station tries every server that it knows before it repeats one.
    for _ in 0..5 {
        let sent = attempts.recv_timeout(TIMEOUT).unwrap();
        assert!(!sent.contains(SECRET), "{sent}");
    }
}

#[test]
#[ignore = "slow"]
fn a_station_survives_the_only_server_that_it_lists_or_has_warned() {
    let Some((mut servers, certificate, announces_in_tls)) = cluster(BY_ADDRESS) else {
        return;
    };
    let flag = certificate.trusted("");
    let station = Watched::start(&servers[0].url(), &[&flag, "-v"]);
    if announces_in_tls {
        station.logs("can fail over");
        servers[0].kill();
        assert_serves(&station);
    } else {
        station.logs("list them all in --backbone");
        station.logs("before 2.12");
    }
}

#[test]
#[ignore = "slow"]
fn servers_without_a_certificate_for_their_address_must_be_listed() {
    let Some((mut servers, certificate, _)) = cluster("DNS:localhost") else {
        return;
    };
    let flag = certificate.trusted("");
    let url = |server: &Nats| format!("tls://localhost:{}", server.address().port());
    Watched::start(&url(&servers[0]), &[&flag]).logs(NO_FAILOVER);

    // This station has no choice but to begin with the first server.
    let urls = Vec::from_iter(servers.iter().map(url));
    servers[1].stop();
    servers[2].stop();
    let station = Watched::spawn(&urls.join(","), &[&flag, "-v"]);
    station.logs("connected to NATS");
    servers[1].restart(|_| ());
    servers[2].restart(|_| ());
    let station = station.ready();
    servers[0].kill();
    assert_serves(&station);
}

#[test]
#[ignore = "slow"]
fn a_station_without_tls_fails_over_to_an_announced_server() {
    let Some(mut servers) = Nats::cluster() else {
        return;
    };
    let station = Watched::start(&servers[0].url(), &["-v"]);
    servers[0].kill();
    assert_eq!(publish(&station, &["--wait=100s"], "hello").0, 0);
}
