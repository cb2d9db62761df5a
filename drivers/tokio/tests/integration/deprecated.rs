//! Programs that use the former names keep working.
#![allow(deprecated, reason = "the former names are the subject")]

use std::time::Duration;

use tidings_tokio::{ConnectionLimits, LimitReached, NoResolver, StationServer};

use crate::common::{TIMEOUT, key, node, open, up};

#[tokio::test]
async fn the_former_method_names_configure_and_report_as_before() {
    let mut limits = ConnectionLimits::default();
    limits.bound_loopback = true;
    limits.handshakes_per_address = 1;
    limits.links_per_address = 1;
    let builder = StationServer::builder(key(1)).listen("tcp://127.0.0.1:0");
    let station = builder.unwrap().doors(limits).start().await.unwrap();
    let first = up(node(2, &station).answers(NoResolver)).await;
    let mut facts = first.subscribe(open("demo/a")).unwrap();
    assert_eq!(facts.carried(1, TIMEOUT).await, Ok(1));
    assert_eq!(station.doors().open, 1);

    let _second = node(3, &station).start().unwrap();
    let rejection = async {
        loop {
            match station.turned_away() {
                Some(report) => return report,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    };
    let report = tokio::time::timeout(TIMEOUT, rejection).await.unwrap();
    assert_eq!(report.limit, LimitReached::AddressLinks);
}
