//! Reloading the file of a station that uses a backbone.

use std::fs;

use crate::backbone::nats::Nats;
use crate::backbone::watched::Watched;
use crate::common::{folder, run, stderr, wait_until};

#[test]
fn a_reload_changes_the_rules_and_refuses_peers() {
    let Some(nats) = Nats::start("") else {
        return;
    };
    let file = folder("reload").join("station.toml");
    fs::write(&file, "[station]").unwrap();
    let config = format!("--config={}", file.display());
    let station = Watched::start(&nats.url(), &[&config, "--reload"]);
    let reload = |keys: &str| {
        fs::write(&file, format!("[station]\n{keys}")).unwrap();
        let before = station.log().len();
        station.process.signal("-HUP");
        let news = || station.log().split_off(before);
        wait_until(|| news().contains("reloaded: ") || news().contains("nothing has changed"));
        news()
    };

    let log = reload("admit = ['demo=none']");
    assert!(log.contains("reloaded: "), "{log}");
    let output = run(&["pub", "demo/a", "-m", "x", "--station", &station.address]);
    assert!(stderr(&output).contains("not_allowed"), "{output:?}");

    let peer = format!("tcp://{}@{}", "ab".repeat(32), nats.address());
    let log = reload(&format!("peers = ['{peer}']"));
    assert!(log.contains("a backbone replaces the mesh"), "{log}");
}
