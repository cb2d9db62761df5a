//! Another NATS client writes messages whose headers async-nats cannot parse.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use crate::backbone::nats::{LONG_RECORDS, Nats, log_stream};
use crate::backbone::nodes::{connect, publish, read_three, read_until, realm, subscribe};
use crate::backbone::watched::Watched;
use crate::common::{Station, numbers};
use crate::daily_use::site::Site;

pub(crate) const NO_COLON: &[u8] = b"NATS/1.0\r\nno colon\r\n\r\n";
/// One header for each reason for which the client refuses one.
const MALFORMED: [&[u8]; 6] = [
    NO_COLON,
    b"NATS/1.0\r\nName: caf\xe9\r\n\r\n",
    b"NATS/1.0\r\nA name: with a space\r\n\r\n",
    b"NATS/1.0 soon\r\n\r\n",
    b"HTTP/1.1\r\nName: value\r\n\r\n",
    b"NATS/1.0\r\n continues: nothing\r\n\r\n",
];

/// A client that sends any bytes as a header, which async-nats would not do.
pub(crate) struct OtherClient(BufReader<TcpStream>);

impl OtherClient {
    pub(crate) fn connect(nats: &Nats) -> Self {
        let mut stream = TcpStream::connect(nats.address()).unwrap();
        let greeting = "CONNECT {\"headers\":true,\"verbose\":false}\r\nSUB stored 1\r\n";
        stream.write_all(greeting.as_bytes()).unwrap();
        Self(BufReader::new(stream))
    }

    /// Returns the number under which NATS has stored the message.
    pub(crate) fn store(&mut self, subject: &str, header: &[u8], payload: &[u8]) -> u64 {
        let (header_len, len) = (header.len(), header.len() + payload.len());
        let line = format!("PONG\r\nHPUB {subject} stored {header_len} {len}\r\n");
        let message = [line.as_bytes(), header, payload, b"\r\n"].concat();
        self.0.get_mut().write_all(&message).unwrap();
        let mut lines = (&mut self.0).lines().map(Result::unwrap);
        let answer = lines.find(|line| line.starts_with('{')).unwrap();
        let answer: serde_json::Value = answer.parse().unwrap();
        answer["seq"].as_u64().unwrap()
    }

    pub(crate) fn store_in_log(&mut self, header: &[u8]) -> u64 {
        self.store(&log_subject(), header, b"junk")
    }
}

pub(crate) fn log_subject() -> String {
    format!("tidings.default.log.{}", realm())
}

/// The realm's whole history. Junk causes a gap, as it does without headers.
pub(crate) fn replay(site: &Site, station: &Station) -> String {
    let line = "sub demo/a --from open --since start --until-now --station";
    let replay = site.start(&format!("{line} {}", station.address));
    replay.exits(1).logged("gap").out()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_station_names_a_message_with_a_malformed_header_and_reads_on() {
    for header in [NO_COLON, b"NATS/1.0\r\nNote: a\rb\r\n\r\n"] {
        let Some(nats) = Nats::start("") else { return };
        let station = Watched::start(&nats.url(), &[]);
        let (mut reader, resume) = read_three(&station).await;
        let number = OtherClient::connect(&nats).store_in_log(header);
        if header == NO_COLON {
            station.logs(&format!("message {number} in the stream {}", log_stream()));
        }

        publish(&connect(&station).await, 3..4).await;
        assert_eq!(read_until(&mut reader, "3").await, "gap 3");
        assert!(station.is_healthy() && !station.log().contains("disk"));
        let restarted = nats.station(&[]);
        let mut reader = subscribe(&restarted, resume).await;
        assert!(read_until(&mut reader, "3").await.ends_with("gap 3"));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn no_malformed_header_stops_a_start_a_replay_a_backup_or_an_upload() {
    let Some(nats) = Nats::start("") else { return };
    let (mut site, mut other) = (Site::new(), OtherClient::connect(&nats));
    site.station = nats.station(&["--keep=demo=1d"]);
    let records = nats.config(LONG_RECORDS).await.subjects.remove(0);
    // Each new station meets the previous header as the stream's last message.
    for (header, round) in MALFORMED.into_iter().zip(0..) {
        site.station = nats.station(&["--keep=demo"]);
        let lines = numbers(100 * round, 100 * (round + 1));
        site.publish("--wait 100s", lines).exits(0);
        other.store_in_log(header);
        other.store(&records, header, b"junk");
    }
    let all = numbers(0, 100 * MALFORMED.len() as u64);
    site.station = nats.station(&["--keep=demo"]);
    assert_eq!(replay(&site, &site.station), all);

    site.shell("mkdir host").exits(0);
    let backbone = format!("--backbone {} --backbone-realm demo", nats.url());
    let backup = site.start(&format!("data backup -v host copy {backbone}"));
    backup.exits(0).logged("skipping the headers of message");
    site.start("data check copy").exits(0);
    let name = "--backbone-name=second";
    site.start(&format!("data upload copy {backbone} {name}"))
        .exits(0);
    assert_eq!(replay(&site, &nats.station(&["--keep=demo", name])), all);
}

#[test]
#[ignore = "slow"]
fn a_realm_works_while_malformed_headers_keep_coming() {
    let Some(cluster) = Nats::cluster() else {
        return;
    };
    let (mut site, mut other) = (Site::new(), OtherClient::connect(&cluster[0]));
    site.station = cluster[0].station(&["--keep=demo=1d"]);
    site.publish("--wait 100s", "0\n").exits(0);
    let (running, stopped) = channel::<()>();
    let writer = std::thread::spawn(move || {
        while stopped.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout) {
            other.store_in_log(NO_COLON);
        }
    });
    let flags = "--wait 100s --rate 50";
    site.publish(flags, numbers(1, 100)).exits(0);
    site.station = cluster[1].station(&["--keep=demo"]);
    site.publish(flags, numbers(100, 200)).exits(0);
    assert_eq!(replay(&site, &site.station), numbers(0, 200));
    drop(running);
    writer.join().unwrap();
}

/// Stores a malformed header among the records, which every starting station reads. Returns a part
/// of the station's warning.
pub(crate) fn spoil(nats: &Nats) -> String {
    drop(nats.station(&[]));
    let number =
        OtherClient::connect(nats).store("tidings.default.records.long", NO_COLON, b"junk");
    format!("skipping the headers of message {number} ")
}
