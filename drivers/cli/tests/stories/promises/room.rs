//! Promises about the room in a log.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use super::realm::{Cell, Realm};
use crate::common::avoid_midnight;
use crate::stories::Outcome;
use crate::stories::shell::eventually;

promises! {
    a_quota_refuses_only_its_publisher_at_every_station_and_outlasts_a_crash,
    a_full_log_refuses_only_the_member_that_filled_it_and_takes_its_revocation,
    a_full_log_stays_unhealthy_until_more_room_lets_an_outbox_continue,
    an_evicting_log_takes_everything_and_names_the_member_that_filled_it,
    a_lower_age_warns_and_gives_a_gap_for_what_it_removes,
    an_oversized_fact_is_too_large_and_harms_nothing,
    a_reload_applies_a_rule_and_leaves_the_size_to_a_restart,
}

const CAMERA: &str = "demo/acme/camera";
const ORDERS: &str = "demo/acme/orders";
const PICTURE_BYTES: usize = 50_000;

/// `history.md`, "Quotas".
fn a_quota_refuses_only_its_publisher_at_every_station_and_outlasts_a_crash(
    cell: &mut Cell,
) -> Outcome {
    avoid_midnight();
    let realm = &mut cell.open("--keep-quota 120kB", &["shop", "camera"])?;
    // The last publication may overdraw the quota.
    realm.shell.must(&realm.camera(3, ""))?;
    let front = realm.front();
    realm.kill(front);
    let http = realm.monitor()?;
    for host in realm.serving() {
        realm.await_pictures(host, 3)?;
        realm.assert_not_stored(host)?;
        realm.await_camera(host, "quota_used", "node ")?;
        realm.publish("shop", host, ORDERS, "order")?;
    }
    await_health(http, "200 OK")?;
    realm.change_settings("--keep-quota 1MB")?;
    realm.publish("camera", realm.far(), CAMERA, "more")
}

/// `history.md`, "A full realm".
fn a_full_log_refuses_only_the_member_that_filled_it_and_takes_its_revocation(
    cell: &mut Cell,
) -> Outcome {
    avoid_midnight();
    let flags = "--keep demo=forever --keep-bytes 2MiB";
    let realm = &mut cell.open(flags, &["shop", "camera"])?;
    realm.publish("shop", realm.front(), ORDERS, "first")?;
    // The peers of a mesh admit independently. Five pictures that are on their way between them
    // would use up this small reserve, so the camera fills the log through one station.
    let at = realm.address(realm.front(), realm.socket(realm.front()));
    let line = realm.camera(60, &format!("--station {at}"));
    let camera = realm.shell.spawn("camera", &line);
    for host in realm.serving() {
        realm.await_camera(host, "_full", "heaviest publishers")?;
    }
    drop(camera);
    for host in realm.serving() {
        realm.assert_not_stored(host)?;
        realm.publish("shop", host, ORDERS, "later")?;
    }
    realm.shell.must("tidings invite team --revoke camera")?;
    for host in realm.serving() {
        realm.await_refusal("camera", host)?;
        let orders = realm.read("shop", host, &format!("{ORDERS} --since start"))?;
        assert!(orders.gaps().is_empty() && orders.payloads()[0] == "first");
        assert_eq!(orders.payloads().len(), 1 + realm.serving().len());
    }
    Ok(())
}

/// `history.md`, "A full realm".
fn a_full_log_stays_unhealthy_until_more_room_lets_an_outbox_continue(cell: &mut Cell) -> Outcome {
    avoid_midnight();
    let flags = "--keep demo=forever --keep-bytes 1MiB";
    let realm = &mut cell.open(flags, &["shop", "camera"])?;
    let outbox = |count| realm.camera(count, "--outbox outbox --wait 1s");
    let (resume, mut next) = (outbox(0), outbox(25));
    eventually(|| {
        match realm
            .shell
            .run(&std::mem::replace(&mut next, resume.clone()))
        {
            run if run.code == 0 && run.err.contains("not_stored") => Ok(()),
            run => Err(format!("the outbox does not wait for room: {run:?}")),
        }
    })?;
    if let Some(cause) = await_health(realm.monitor()?, " 503 ")? {
        assert!(cause.contains("full"), "{cause}");
    }
    realm.await_line(realm.front(), "_full", "")?;
    assert!(!realm.logs().contains("--keep-full"));

    realm.change_settings("--keep-bytes 8MiB")?;
    await_health(realm.monitor()?, "200 OK")?;
    let _camera = realm.shell.spawn("camera", &resume.replace("1s", "100s"));
    (realm.serving()).try_for_each(|host| realm.await_pictures(host, 25))
}

/// `history.md`, "A full realm".
fn an_evicting_log_takes_everything_and_names_the_member_that_filled_it(
    cell: &mut Cell,
) -> Outcome {
    let flags = "--keep demo=forever --keep-bytes 1MiB --keep-full evict";
    let realm = &mut cell.open(flags, &["shop", "camera"])?;
    realm.await_line(realm.front(), "forever", "refuse")?;
    realm.leave_a_reader_behind()?;
    realm.shell.must(&realm.camera(30, ""))?;
    for host in realm.serving() {
        realm.await_camera(host, "log_evicting", "heaviest publishers")?;
    }
    // The log remembers its policy, and no station has the evicted order in its memory any more.
    realm.change_settings("--keep-bytes 1MiB")?;
    realm.publish("camera", realm.far(), CAMERA, "more")?;
    realm.serving().try_for_each(|host| realm.await_gap(host))
}

/// `history.md`, "Keeping a realm".
fn a_lower_age_warns_and_gives_a_gap_for_what_it_removes(cell: &mut Cell) -> Outcome {
    let realm = &mut cell.open("", &["shop"])?;
    realm.leave_a_reader_behind()?;
    // On a backbone, a station can still serve an expired order that it has read in time.
    realm.shell.must("sleep 2")?;
    realm.change_settings("--keep demo=2s")?;
    realm.await_line(realm.front(), "the shorter age removes", "")?;
    realm.serving().try_for_each(|host| realm.await_gap(host))
}

/// `history.md`, "A full realm".
fn an_oversized_fact_is_too_large_and_harms_nothing(cell: &mut Cell) -> Outcome {
    let realm = &mut cell.open("--keep-bytes 1MiB", &["shop"])?;
    let http = realm.monitor()?;
    for bytes in [1_047_000, 920_000] {
        realm.shell.must(&format!("printf %0{bytes}d 0 >large"))?;
        for host in realm.serving() {
            let run = realm.run("shop", host, &format!("pub {ORDERS} large --wait 20s"));
            assert!(run.code != 0 && run.err.contains("too_large"), "{run:?}");
        }
    }
    await_health(http, "200 OK")?;
    realm.publish("shop", realm.far(), ORDERS, "small")
}

/// `operations.md`, "Reloading".
fn a_reload_applies_a_rule_and_leaves_the_size_to_a_restart(cell: &mut Cell) -> Outcome {
    let realm = &mut cell.open("", &["shop", "camera"])?;
    let keys = format!("keep_bytes = '1MiB'\\nmay_publish = ['{CAMERA}=members']");
    for host in realm.serving() {
        realm.set(host, "keep_bytes", &keys)?;
        realm.process(host).running.signal("-HUP");
        realm.await_line(host, "restart the station to apply", "station.keep_bytes")?;
        realm.await_line(host, "reloaded: ", "")?;
        let run = realm.run("shop", host, &format!("pub {ORDERS} -m order"));
        assert!(
            run.code == 4 && run.err.contains("not_permitted"),
            "{run:?}"
        );
    }
    realm.shell.must(&realm.camera(25, ""))?;
    realm.await_pictures(realm.far(), 25)
}

/// Returns the first answer of `/healthz` that has this status.
fn await_health(http: Option<SocketAddr>, status: &str) -> Outcome<Option<String>> {
    let Some(http) = http else { return Ok(None) };
    eventually(|| {
        let (mut stream, mut answer) = (TcpStream::connect(http).unwrap(), String::new());
        write!(stream, "GET /healthz HTTP/1.1\r\nHost: {http}\r\n\r\n").unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer
            .contains(status)
            .then(|| Some(answer.clone()))
            .ok_or(answer)
    })
}

impl Realm<'_> {
    /// The command with which the camera sends this many numbered pictures to all its stations.
    fn camera(&self, count: usize, flags: &str) -> String {
        let picture = |number| format!("{number:0PICTURE_BYTES$}\n");
        let file = format!("{count}-pictures");
        (self.shell.site).write(&file, String::from_iter((0..count).map(picture)));
        format!("tidings pub {CAMERA} {file} --config camera/node.toml {flags}")
    }

    /// Waits for a report with this code, a label and the camera's id. Only `up` adds its name.
    fn await_camera(&self, host: usize, code: &str, label: &str) -> Outcome {
        let id = self.shell.id("camera", "camera/node.key")?;
        self.await_line(host, &format!("{code}; {label}"), &id)
    }

    /// Waits until a replay has exactly those pictures, in order.
    fn await_pictures(&self, host: usize, count: usize) -> Outcome {
        eventually(|| {
            let items = self.read("shop", host, &format!("{CAMERA} --since start"))?;
            let numbers =
                Vec::from_iter(items.payloads().iter().flat_map(|it| it.parse::<usize>()));
            match numbers == Vec::from_iter(0..count) && items.gaps().is_empty() {
                true => Ok(()),
                false => Err(format!("pictures {numbers:?}, gaps {:?}", items.gaps())),
            }
        })
    }

    fn assert_not_stored(&self, host: usize) -> Outcome {
        eventually(|| {
            let run = self.run("camera", host, &format!("pub {CAMERA} -m more --wait 1s"));
            assert_ne!(run.code, 0, "host {host} has stored the fact");
            let is_refused = run.code == 4 && run.err.contains("not_stored");
            is_refused.then_some(()).ok_or(run.err)
        })
    }

    /// Saves a position after one order, and then publishes another.
    fn leave_a_reader_behind(&self) -> Outcome {
        let what = format!("{ORDERS} --since start --resume position");
        self.publish("shop", self.front(), ORDERS, "read")?;
        self.read("shop", self.front(), &what)?;
        self.publish("shop", self.front(), ORDERS, "unread")
    }

    /// Waits until that reader gets a gap in place of the second order.
    fn await_gap(&self, host: usize) -> Outcome {
        eventually(|| {
            self.shell.must("rm -rf copy && cp -a position copy")?;
            let items = self.read("shop", host, &format!("{ORDERS} --resume copy"))?;
            let is_reported = items.payloads().is_empty() && !items.gaps().is_empty();
            is_reported
                .then_some(())
                .ok_or_else(|| format!("{items:?}"))
        })
    }

    /// Waits until a line of a host's log has both parts.
    fn await_line(&self, host: usize, first: &str, second: &str) -> Outcome {
        eventually(|| {
            let log = self.process(host).err();
            let is_found = (log.lines()).any(|it| it.contains(first) && it.contains(second));
            (is_found.then_some(()))
                .ok_or_else(|| format!("host {host} lacks {first:?}, {second:?}"))
        })
    }

    /// Replaces a key in a host's `station.toml` with these lines.
    fn set(&self, host: usize, key: &str, lines: &str) -> Outcome {
        let file = format!("{}/station.toml", self.layout.hosts()[host]);
        let line = format!("sed -i -e '/^{key} /d' -e \"/^\\[station\\]/a {lines}\" {file}");
        self.shell.must(&line).map(drop)
    }

    /// Restarts the first serving station, and returns the address of `/healthz` if it has that.
    fn monitor(&mut self) -> Outcome<Option<SocketAddr>> {
        let host = self.front();
        self.stop(host);
        if !self.has_monitor() {
            return self.await_service().map(|()| None);
        }
        self.set(host, "metrics", "metrics = '127.0.0.1:0'")?;
        self.await_service()?;
        let log = self.process(host).err();
        let (_, url) = log.split_once("http://").unwrap();
        Ok(Some(url.split_once('/').unwrap().0.parse().unwrap()))
    }
}
