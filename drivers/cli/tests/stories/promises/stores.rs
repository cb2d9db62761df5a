//! Promises about a full store.

use super::Excuse;
use super::realm::Cell;
use crate::common::avoid_midnight;
use crate::stories::Outcome;

const ON_DISK: Excuse = Excuse::NoMeaning("a log on disk always has a size");

promises! {
    a_member_cannot_fill_a_store_for_which_nobody_set_a_size
        except { alone: ON_DISK, relay: ON_DISK, mesh: ON_DISK },
}

/// `backbone.md`, "Settings"
fn a_member_cannot_fill_a_store_for_which_nobody_set_a_size(cell: &mut Cell) -> Outcome {
    avoid_midnight();
    let mut realm = cell.open("", &["shop", "camera"])?;
    // An upload brings its log's size, so the hosts must create the stream themselves.
    realm.stop_all();
    realm.stop_nats();
    let (shell, at) = (realm.shell, realm.socket(3));
    let settings = format!("listen: {at}, jetstream {{ store_dir: small, max_file_store: 2MB }}");
    shell.must(&format!("echo '{settings}' >nats.conf"))?;
    let _nats = shell.start("nats", "nats-server -c nats.conf", "Server is ready")?;
    realm.await_service()?;

    let camera = realm.as_member("camera", realm.front());
    let pictures = "for i in $(seq 22); do printf '%0100000d\\n' $i; done";
    let line = format!("{pictures} | tidings pub demo/acme/pictures {camera} --wait 3s");
    let flood = shell.run(&line);
    assert!(
        flood.code != 0 && flood.err.contains("not_stored"),
        "{}",
        flood.err
    );
    let order = realm.run("shop", realm.far(), "pub demo/acme/orders -m order");
    assert_eq!(order.code, 0, "{}", order.err);
    shell.must("tidings invite team --revoke camera")?;
    realm.await_refusal("camera", realm.far()).map(drop)
}
