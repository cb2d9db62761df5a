//! A station's name that no name server resolves.

use std::process::Command;

use super::site::Site;

/// Stands in for the system's resolver, so that no query leaves the process.
const DEAD_RESOLVER: &str = "#include <unistd.h>
int getaddrinfo(const char *host, const char *port, const void *hints, void *found) {
    for (;;) pause();
}
";

#[test]
fn a_lookup_without_an_answer_is_named_as_the_cause() {
    let site = Site::new();
    site.write("resolver.c", DEAD_RESOLVER);
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "resolver.c", "-o", "resolver.so"]);
    assert!(cc.current_dir(&site.folder).status().unwrap().success());
    let station = format!("--station tls://{}@station.test:PORT", "ab".repeat(32));
    let start = |line: &str| {
        site.start_with(&format!("{line} {station} --wait 1s"), |command| {
            command.env("LD_PRELOAD", site.folder.join("resolver.so"))
        })
    };
    site.keygen("key");
    let with_outbox = start("pub demo/a -m 1 --key key --outbox outbox");
    for process in ["pub demo/a -m 1", "sub demo/a --from open"].map(start) {
        process.exits(3).logged("the lookup of its name");
    }
    with_outbox.awaits("name servers");
}
