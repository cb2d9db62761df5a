//! An upload that gets a signal reopens the realm, or says that it stays closed.

use std::time::Duration;

use async_nats::jetstream::stream::Config;
use tokio::time::{sleep, timeout};

use super::moves::{replay, up};
use crate::backbone::nats::{Nats, log_stream};
use crate::common::TIMEOUT;
use crate::daily_use::site::{Process, Site};
use crate::daily_use::up::{publish, realm};

/// The backup `copy` has the line `old`, and the stream has the line `new`. NATS then drops what is
/// published to the `denied` subject, so that an upload waits at that step.
fn realm_with_backup(denied: &str) -> Option<(Site, Nats)> {
    let mut nats = Nats::start("#login")?;
    let (site, service) = realm(&["alice"]);
    publish(&site, "alice", "-m old").exits(0);
    service.stops("-TERM", 0);
    site.start("data backup team copy").exits(0);
    let host = up(&site, &format!("team --backbone {}", nats.url()));
    publish(&site, "alice", "-m new").exits(0);
    host.stops("-TERM", 0);
    let permissions = format!("permissions {{ publish {{ deny: '{denied}' }} }}");
    let user = format!("{{ user: me, password: any, {permissions} }}");
    let login = format!("authorization {{ users: [{user}] }}\nno_auth_user: me");
    nats.reconfigure("#login", &login);
    Some((site, nats))
}

fn upload(site: &Site, nats: &Nats) -> Process {
    site.start(&format!("data upload copy --backbone {}", nats.url()))
}

async fn wait_for_stream(nats: &Nats, condition: impl Fn(&Config) -> bool) {
    let jetstream = nats.jetstream().await;
    let found = async {
        while !(jetstream.get_stream(log_stream()).await)
            .is_ok_and(|stream| condition(&stream.cached_info().config))
        {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, found).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_signal_before_the_deletion_reopens_the_stream() {
    let Some((site, mut nats)) = realm_with_backup("tidings.*.records.*") else {
        return;
    };
    let before = nats.config(&log_stream()).await;
    for has_saved in [false, true] {
        let mut running = upload(&site, &nats);
        wait_for_stream(&nats, |config| config.subjects != before.subjects).await;
        if has_saved {
            running = running.awaits("saved the stream's 1 later");
        }
        let log = running.stops("-INT", 2).err();
        assert_eq!(nats.config(&log_stream()).await, before, "{log}");
        assert!(!log.contains("closed"), "{log}");
        assert!(!site.folder.join("copy/saved-for-upload").exists());
    }
    nats.reconfigure("tidings.*.records.*", "nothing");
    let _host = up(&site, "team");
    publish(&site, "alice", "-m newer").exits(0);
    let read = replay(&site, "--since start").exits(1);
    assert_eq!(read.out(), "new\nnewer\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_signal_after_the_deletion_says_that_the_realm_stays_closed() {
    let Some((site, mut nats)) = realm_with_backup("tidings.*.upload.>") else {
        return;
    };
    let running = upload(&site, &nats);
    wait_for_stream(&nats, |config| config.max_age.is_zero()).await;
    let stopped = running.stops("-INT", 2).logged("interrupted");
    stopped.logged("realm \"demo\" stays closed until you repeat the upload");

    nats.reconfigure("tidings.*.upload.>", "nothing");
    upload(&site, &nats).exits(0);
    let _host = up(&site, "team");
    assert_eq!(replay(&site, "--since start").exits(1).out(), "old\nnew\n");
}
