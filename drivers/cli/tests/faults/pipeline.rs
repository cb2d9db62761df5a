//! `pub`, a station and `sub --json --resume`, with a relay on each link.

use std::fs::{File, read_to_string};
use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Stdio;

use serde_json::Value;

use crate::common::{
    Running, Station, Subscriber, TIMEOUT, folder, numbers, run, tidings, wait_until,
};
use crate::relay::Relay;

pub(crate) struct Pipeline {
    pub(crate) station: Station,
    pub(crate) publisher_link: Relay,
    pub(crate) subscriber_link: Relay,
    publisher: Running,
    subscriber: Subscriber,
    folder: PathBuf,
}

impl Pipeline {
    /// Starts all processes and waits for their links. `pub` sends 200 lines a second.
    pub(crate) fn start(pub_flags: &[&str]) -> Self {
        let folder = folder("faults");
        let path = |name: &str| folder.join(name).to_str().unwrap().to_owned();
        let file = |name: &str| File::create(folder.join(name)).unwrap();
        assert!(run(&["keygen", &path("key")]).status.success());
        let station = Station::start(&["--key", &path("key"), "--data", &path("data")]);
        let [publisher_link, subscriber_link] = [(); 2].map(|()| Relay::start(&station.address));

        let sub = [
            "sub",
            "demo/lines",
            "--from",
            "open",
            "--json",
            "--wait",
            "5m",
        ];
        let (resume, at) = (path("positions"), &subscriber_link.address);
        let sub = [&sub[..], &["--resume", &resume, "--station", at]].concat();
        let subscriber = Subscriber::start(&sub, file("facts").into(), 1);

        let mut command = tidings(&["pub", "demo/lines", "--rate", "200", "--station"]);
        command.arg(&publisher_link.address).args(pub_flags);
        let publisher = Running::start(command.stdin(Stdio::piped()).stderr(file("pub.log")));
        let pipeline = Self {
            station,
            publisher_link,
            subscriber_link,
            publisher,
            subscriber,
            folder,
        };
        wait_until(|| pipeline.read("pub.log").contains("key: "));
        pipeline
    }

    fn read(&self, name: &str) -> String {
        read_to_string(self.folder.join(name)).unwrap()
    }

    /// Gives `pub` these numbers, a line each. They must fit into the pipe.
    pub(crate) fn feed(&mut self, lines: Range<u64>) {
        let input = self.publisher.0.stdin.as_mut().unwrap();
        let text = numbers(lines.start, lines.end);
        input.write_all(text.as_bytes()).unwrap();
    }

    /// Waits until `sub` has printed this number.
    pub(crate) fn wait_for(&self, number: u64) {
        wait_until(|| {
            self.read("facts")
                .contains(&format!("\"payload\":\"{number}\""))
        });
    }

    /// Ends the input of `pub`, and returns its exit code and its log.
    pub(crate) fn end_publisher(&mut self) -> (i32, String) {
        self.publisher.0.stdin = None;
        (self.publisher.wait(TIMEOUT), self.read("pub.log"))
    }

    /// Checks that exactly these numbers arrived, once and in order, and that neither command
    /// reports a loss.
    pub(crate) fn finish(mut self, lines: Range<u64>) {
        let (code, log) = self.end_publisher();
        assert_eq!(code, 0, "{log}");
        self.wait_for(lines.end - 1);
        self.subscriber.process.signal("-TERM");
        let (code, log) = self.subscriber.end(TIMEOUT);
        let mut received = Vec::new();
        for line in read_to_string(self.folder.join("facts")).unwrap().lines() {
            let item: Value = serde_json::from_str(line).unwrap();
            match item["notice"].as_str() {
                None => received.push(item["payload"].as_str().unwrap().parse::<u64>().unwrap()),
                Some("interrupted" | "resumed" | "ended") => {}
                Some(_) => panic!("{line}"),
            }
        }
        assert!(received.iter().copied().eq(lines), "{received:?}");
        assert_eq!(code, 0, "{log}");
    }
}
