//! Key, epoch and configuration files as editors save them and containers mount them.

use std::os::unix::fs::symlink;

use crate::daily_use::site::{Site, is_available, utf16, windows};

/// Converts ids, secrets and other long hex strings to upper case.
fn upper_hex(text: &str) -> String {
    let words = text.split_inclusive(|c: char| !c.is_ascii_hexdigit());
    words
        .map(|word| {
            if word.len() >= 64 {
                word.to_uppercase()
            } else {
                word.to_owned()
            }
        })
        .collect()
}

#[test]
fn every_file_accepts_a_mark_crlf_upper_case_and_utf16() {
    let site = Site::new();
    let id = site.keygen("key");
    site.start("group keygen demo/acme group").exits(0);
    site.write(
        "sources",
        format!("[[realm]]\nname = \"demo\"\nmembers = [\"{id}\"]\n"),
    );
    site.write(
        "config",
        format!(
            "station.gateways = [\"{id}\"]\nnode.stations = [{:?}]\n",
            site.station.address
        ),
    );
    let sub = "sub demo/acme/a --config config --keys group --from members --sources sources --resume positions --count 1";
    let publish = "pub demo/acme/a --config config --keys group --key key -m";
    let round_trip = |text: &str| {
        let sub = site.start(sub).awaits("carried by");
        site.start(&format!("{publish} {text}")).exits(0);
        assert_eq!(sub.exits(0).out().trim(), text);
    };
    round_trip("clean");
    let names = [
        "key",
        "key.epoch",
        "group",
        "sources",
        "config",
        "positions",
    ];
    for name in names {
        site.write(name, windows(&upper_hex(&site.read(name))));
    }
    round_trip("edited");
    for name in names {
        let text = site.read(name).replace('\u{feff}', "");
        let marked = utf16(&text, u16::to_le_bytes);
        site.write(name, &marked[2..]);
        let (line, cause) = match name {
            "key" => (&*format!("{publish} refused"), "UTF-16"),
            "key.epoch" => (&*format!("{publish} refused"), "holds no epoch"),
            _ => (sub, "UTF-16"),
        };
        site.start(line).exits(2).logged(cause).logged(name);
        site.write(name, marked);
    }
    round_trip("wide");
}

#[test]
fn no_node_takes_an_empty_file_for_the_default_settings() {
    let site = Site::new();
    site.write("empty", "");
    for line in [
        "pub demo/a -m x AT",
        "sub demo/a --from open --since start --until-now AT",
        "outbox status",
        "verify empty --from open",
    ] {
        let refused = site.start(&format!("{line} --config empty")).exits(2);
        refused.logged("empty: it is empty").logged("write [node]");
    }
    let loaded = tidings_common::files::NodeConfig::load(site.folder.join("empty"));
    assert!(loaded.unwrap_err().to_string().contains("it is empty"));
    site.write("empty", "[node]\n");
    site.publish("--config empty", "x").exits(0);
}

#[test]
fn a_fault_that_an_editor_does_not_show_is_named() {
    let site = Site::new();
    for (text, code, cause) in [
        ("[node]\nrealm =\u{a0}\"demo\"\n", 2, "no-break space"),
        ("[node]\nrealm\u{a0}= \"demo\"\n", 2, "no-break space"),
        ("\r\n", 2, "config: it is empty"),
        ("\u{feff}", 2, "config: it is empty"),
    ] {
        site.write("config", text);
        let run = site.publish("--config config", "");
        run.exits(code).logged(cause);
    }
}

#[test]
fn publishers_with_one_key_can_start_together() {
    let site = Site::new();
    site.keygen("key");
    for flags in ["--key key", "--key key --epochs new"] {
        let sub = site.sub("--count 4");
        for publisher in ["a\n", "b\n", "c\n", "d\n"].map(|line| site.publish(flags, line)) {
            publisher.exits(0);
        }
        let mut received = sub.exits(0).bytes();
        received.sort_unstable();
        assert_eq!(received.trim_ascii(), b"abcd");
    }
}

#[test]
fn epochs_can_live_apart_from_the_key_and_behind_a_link() {
    let site = Site::new();
    site.keygen("key");
    let epoch = |name| site.read(name).trim().parse::<u64>().unwrap();
    site.write("key.epoch", "8000000000000000\n");
    symlink("target", site.folder.join("link")).unwrap();
    site.publish("--key key --epochs link", "x").exits(0);
    let first = epoch("target");
    assert!(first > epoch("key.epoch") && site.folder.join("link").is_symlink());

    std::fs::remove_file(site.folder.join("key.epoch")).unwrap();
    site.publish("--key key", "x")
        .exits(2)
        .logged("key.epoch")
        .logged("--epochs");
    site.write("config", "[node]\nkey = \"key\"\nepochs = \"link\"\n");
    site.publish("--config config", "x").exits(0);
    assert!(epoch("target") > first);
    site.publish("--epochs link", "x").exits(2).logged("--key");
}

#[test]
fn mounted_files_work_or_are_refused_at_the_start() {
    if !is_available("unshare -rm true") {
        return;
    }
    let site = Site::new();
    std::fs::create_dir(site.folder.join("secrets")).unwrap();
    site.keygen("secrets/key");
    site.start("group keygen demo/a secrets/group").exits(0);
    let sub = site.sub("--resume positions --count 1");
    site.publish("", "x").exits(0);
    sub.exits(0);
    // Inside the namespace, root owns the test's files.
    let mounted = |mount: &str, line: &str| {
        site.shell(&format!(
            "unshare -rm sh -c 'mount --bind {mount} && exec \"$T\" {line} $AT'"
        ))
    };
    let read_only = "-o ro secrets secrets";
    let publish = "pub demo/a -m x --key secrets/key --keys secrets/group";
    site.chmod("secrets/group", 0o440);
    site.chmod("secrets/key", 0o444);
    mounted(read_only, publish).exits(2).logged("0440");
    site.chmod("secrets/key", 0o440);
    mounted(read_only, publish).exits(2).logged("--epochs");
    let publish = format!("{publish} --epochs epochs");
    mounted(read_only, &publish).exits(0);
    mounted("epochs epochs", &publish)
        .exits(2)
        .logged("mount its folder");
    mounted(
        "positions positions",
        "sub demo/** --from open --resume positions",
    )
    .exits(2)
    .logged("mount its folder");
}

#[test]
fn one_key_alone_never_conflicts_with_a_default() {
    let site = Site::new();
    for line in [
        "station.max_frame = '64KiB'",
        "station.limits.publication_bytes = '4MB'",
        "station.limits.read_bytes = '100KiB'",
        "station.limits.ring_bytes = '100KiB'",
        "station.connection_limits.handshakes = 4",
        "station.connection_limits.handshakes_per_address = '5,000'",
        "station.connection_limits.links_per_address = 4",
        "node.max_frame = 16777215",
        "node.limits.held_bytes = '1MiB'",
        "node.limits.dedup_entries = 100",
        "node.limits.order_max_buffer = 1_000_000",
        "node.limits.sources.cache_ttl_ms = '10s'",
    ] {
        site.write("config", line);
        site.start("config check config").exits(0);
    }
}
