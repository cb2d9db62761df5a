//! Uploads that find the save of an earlier one.

use serde_json::json;
use tidings_common::formats::times::utc;

use super::uploads::{replay, stopped_station, upload};
use crate::backbone::nats::{Nats, log_stream, shell};
use crate::common::Station;
use crate::common::raw_publisher::wall;
use crate::daily_use::site::Site;

/// The folder `data` has the line `old`, and a save with the line `saved`. The folder `other` has
/// only the log. NATS has no stream, as after an upload that was killed just after its deletion.
fn site_with_save(nats: &mut Nats) -> Site {
    let mut site = stopped_station("old\n", &[]);
    site.shell("cp -r data other").exits(0);
    site.station = nats.station(&["--keep=demo=1d"]);
    site.publish("", "saved\n").exits(0);
    site.station = Station::start(&[]);
    upload(&site, nats, "").exits(0);
    site.shell("mv data/uploaded-saves data/saved-for-upload")
        .exits(0);
    nats.restart(shell("rm -r store"));
    site
}

#[test]
#[ignore = "slow"]
fn a_gap_follows_the_save_of_an_earlier_run() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let site = site_with_save(&mut nats);
    // Any stream since then may have had publications.
    let after_save = utc(wall());
    upload(&site, &nats, "").exits(0);
    let station = nats.station(&["--keep=demo"]);
    assert_eq!(
        replay(&site, &station.address, "start").exits(1).out(),
        "old\nsaved\n"
    );
    assert_eq!(
        replay(&site, &station.address, &after_save)
            .exits(1)
            .logged("gap")
            .out(),
        ""
    );
}

#[test]
#[ignore = "slow"]
fn a_save_joins_the_upload_of_another_copy_and_what_came_since() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let mut site = site_with_save(&mut nats);
    let other = format!("data upload other --backbone {}", nats.url());
    site.start(&other).exits(0);
    site.station = nats.station(&["--keep=demo"]);
    let since = utc(wall());
    site.publish("", "new\n").exits(0);
    site.station = Station::start(&[]);
    upload(&site, &nats, "").exits(0).logged("uploaded 3 pub");
    upload(&site, &nats, "").exits(0).logged("uploaded already");
    let station = nats.station(&["--keep=demo"]);
    assert_eq!(
        replay(&site, &station.address, "start").exits(1).out(),
        "old\nsaved\nnew\n"
    );
    assert_eq!(
        replay(&site, &station.address, &since).exits(0).out(),
        "new\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn only_the_upload_with_the_save_replaces_its_unfinished_stream() {
    let Some(mut nats) = Nats::start("") else {
        return;
    };
    let site = site_with_save(&mut nats);
    let save = site.shell("ls data/saved-for-upload/*").exits(0).out();
    // An upload of release 0.1.6 has left a stream of this format if it was killed.
    let unfinished = json!({
        "name": log_stream(),
        "subjects": ["tidings.default.upload.random"],
        "description": format!("tidings layout 2, unfinished upload with the save {}", save.trim()),
        "discard": "new",
    });
    let (jetstream, subject) = (
        nats.jetstream().await,
        format!("STREAM.CREATE.{}", log_stream()),
    );
    let created: serde_json::Value = jetstream.request(subject, &unfinished).await.unwrap();
    assert!(created["error"].is_null(), "{created}");

    let url = nats.url();
    let start = format!("station --keep demo --listen tcp://127.0.0.1:0 --backbone {url}");
    site.start(&start).exits(2).logged("unfinished upload");
    let other = format!("data upload other --backbone {url}");
    site.start(&other).exits(2).logged("repeat that upload");
    upload(&site, &nats, "").exits(0).logged("for 7d");
    let station = nats.station(&["--keep=demo"]);
    assert_eq!(
        replay(&site, &station.address, "start").exits(1).out(),
        "old\nsaved\n"
    );
}
