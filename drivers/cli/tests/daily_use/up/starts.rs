//! What a start keeps of its flags, and how it copes with the files of a container.

use std::fs;

use tidings_faults::pipeline::reserve_port;

use super::{UP, mode, publish, realm, sub, up};
use crate::common::wait_until;
use crate::daily_use::monitoring::between;
use crate::daily_use::site::{Process, Site};

fn lost_flags(service: Process) -> String {
    let log = service.stops("-TERM", 0).err();
    match log.contains("only to this run: ") {
        true => between(&log, "only to this run: ", ". "),
        false => String::new(),
    }
}

#[test]
#[ignore = "slow"]
fn the_time_of_the_keys_outlasts_its_run() {
    for is_first_run in [true, false] {
        let Some(site) = Site::shifted() else { return };
        if !is_first_run {
            up(&site, "").stops("-TERM", 0);
        }
        let service = up(&site, "--keep-keys 2h");
        site.start("invite team alice").exits(0);
        publish(&site, "alice", "-m old").exits(0);
        service.stops("-TERM", 0);
        site.shift("+2d");
        let _up = up(&site, "").logged("their keys only for 2h");
        site.start("invite team bob").exits(0);
        let history = sub(&site, "bob", "--since start --until-now");
        assert_eq!(history.exits(1).out(), "");
    }
}

#[test]
#[ignore = "slow"]
fn a_start_names_the_flags_that_the_next_would_lose() {
    let site = Site::new();
    for (flags, lost) in [
        ("--keep demo=9d --keep-keys 9d --keep-quota 1MB", ""),
        ("--keep-bytes 5GiB --keep-full refuse", ""),
        ("--may-publish demo/a=members --admit demo=members", ""),
        (
            "--keep demo=1d --keep-bytes 1GiB --keep-quota 2MB",
            "--keep, --keep-bytes, --keep-quota",
        ),
        (
            "--admit open --may-publish demo/b=members --sealed demo/b",
            "--admit, --may-publish, --sealed",
        ),
        (
            "--metrics 127.0.0.1:0 --probe 5s --ring 7",
            "--metrics, --probe, --ring",
        ),
    ] {
        assert_eq!(lost_flags(up(&site, flags)), lost, "{flags}");
    }
}

#[test]
#[ignore = "slow"]
fn secrets_become_private_again_if_only_their_group_had_access() {
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m before").exits(0);
    service.stops("-TERM", 0);
    site.shell("chmod -R g+rwX team").exits(0);
    let service = up(&site, "").logged("private again: realm.key, org.key");
    publish(&site, "alice", "-m after").exits(0);
    service.stops("-TERM", 0);
    assert_eq!(mode(&site, "team"), 0o700);

    site.chmod("team/org.key", 0o664);
    site.start(UP).exits(2).logged("mode 0664");
    site.shell("mv team/org.key outside.key").exits(0);
    site.shell("ln -s ../outside.key team/org.key").exits(0);
    site.chmod("outside.key", 0o660);
    site.start(UP).exits(2).logged("mode 0660");
}

#[test]
#[ignore = "slow"]
fn a_new_folder_completes_a_read_only_file() {
    let (other, _) = realm(&[]);
    let short = "[station]\nadmit = ['demo=members', 'none']\n".to_owned();
    for start in [short, other.read("team/station.toml")] {
        let (site, text) = (
            Site::new(),
            start + "may_publish = ['demo/acme/news=members']\n",
        );
        fs::create_dir(site.folder.join("team")).unwrap();
        let prepare = |text: &str| {
            fs::remove_file(site.folder.join("team/station.toml")).ok();
            site.write("team/station.toml", text);
            site.chmod("team/station.toml", 0o444);
        };
        prepare(&text);
        let service = up(&site, "");
        site.start("invite team alice").exits(0);
        publish(&site, "alice", "-m hello").exits(0);
        let refused = site.start("pub demo/acme/pay -m 1 --config alice/node.toml");
        refused.exits(4).logged("not_permitted");
        service.stops("-TERM", 0);
        let service = up(&site, "");
        let history = sub(&site, "alice", "--since start --until-now");
        assert_eq!(history.exits(0).out(), "hello\n");
        service.stops("-TERM", 0);
        assert_eq!(site.read("team/station.toml"), text);

        prepare("[station]\n[station.limits]\nlinks = 'many'\n");
        site.start(UP).exits(2).logged("station.toml:3:");
        prepare("");
        site.start(UP).exits(2).logged("who it admits");
    }
}

#[test]
fn listeners_apply_although_the_file_is_read_only() {
    let ((site, service), port) = (realm(&[]), reserve_port());
    service.stops("-TERM", 0);
    site.chmod("team/station.toml", 0o444);
    let websocket = port.local_addr().unwrap().to_string();
    let line = format!("up team --listen tls://127.0.0.1:PORT --websocket {websocket}");
    let service = site.start(&line).awaits("invite team");
    let inviter = site.start("invite team site --inviter demo/acme/u/** --json");
    let invitation = inviter.exits(0).logged("a full member").out();
    assert!(invitation.contains("tls://") && invitation.contains(&websocket));
    assert_eq!(lost_flags(service), "--listen, --websocket");
}

#[test]
#[ignore = "slow"]
fn a_start_without_free_descriptors_blames_their_limit() {
    const ADVICE: &str = "raise the limit on open files";
    let site = Site::new();
    let line = UP.replace("PORT", &site.port().to_string());
    // Each higher limit lets the start come one file further.
    for limit in 4..=24 {
        let mut run = site.start_script(&format!("ulimit -n {limit}; exec $T {line}"));
        wait_until(|| {
            let has_exited = run.running.0.try_wait().unwrap().is_some();
            let has_ended = run.err().contains(ADVICE) || run.out().contains("is ready");
            assert!(has_ended || !has_exited, "{limit}: {}", run.err());
            has_ended
        });
        let log = run.err();
        for wrong in ["ategorized", "permissions", "is writable", "some space"] {
            assert!(!log.contains(wrong), "{limit}: {log}");
        }
    }
}
