//! A station's name that no name server resolves.

use std::process::Command;
use std::time::{Duration, Instant};

use super::site::{Process, Site};
use crate::common::wait_until;

/// Stands in for the system's resolver, so that no query leaves the process.
const DEAD_RESOLVER: &str = "#include <unistd.h>
int getaddrinfo(const char *host, const char *port, const void *hints, void *found) {
    for (;;) pause();
}
";

/// Knows no name, and adds a byte to the file `lookups` for each query.
pub(super) const COUNTING_RESOLVER: &str = r#"#include <netdb.h>
#include <stdio.h>
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **found) {
    FILE *file = fopen("lookups", "a");
    fputc('.', file);
    fclose(file);
    return EAI_NONAME;
}
"#;

/// Compiles a resolver, and returns a function that starts `tidings` with it.
pub(super) fn with_resolver(site: &Site, source: &str) -> impl Fn(&str) -> Process {
    site.write("resolver.c", source);
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "resolver.c", "-o", "resolver.so"]);
    assert!(cc.current_dir(&site.folder).status().unwrap().success());
    let library = site.folder.join("resolver.so");
    move |line| site.start_with(line, |command| command.env("LD_PRELOAD", &library))
}

#[test]
fn a_lookup_without_an_answer_is_named_as_the_cause() {
    let site = Site::new();
    let start = with_resolver(&site, DEAD_RESOLVER);
    let station = format!("--station tls://{}@station.test:PORT", "ab".repeat(32));
    let start = |line: &str| start(&format!("{line} {station} --wait 1s"));
    site.keygen("key");
    let with_outbox = start("pub demo/a -m 1 --key key --outbox outbox");
    for process in ["pub demo/a -m 1", "sub demo/a --from open"].map(start) {
        process.exits(3).logged("the lookup of its name");
    }
    with_outbox.awaits("name servers");
}

#[test]
#[ignore = "slow"]
fn a_connected_reader_looks_up_an_unknown_name_ever_more_rarely() {
    let site = Site::new();
    let spare = format!("--station tls://{}@spare.test:PORT", "ab".repeat(32));
    let start = with_resolver(&site, COUNTING_RESOLVER);
    let reader = start(&format!("sub demo/a --from open AT {spare}"));
    let reader = reader.awaits("carried by");
    wait_until(|| site.folder.join("lookups").exists());
    let (mut lookups, mut since) = (String::new(), Instant::now());
    // After any other failure, the longest wait is 8 s.
    wait_until(|| {
        let latest = site.read("lookups");
        if latest != lookups {
            (lookups, since) = (latest, Instant::now());
        }
        since.elapsed() > Duration::from_secs(10)
    });
    reader.stops("-TERM", 0);
}
