//! Promises about the callers of a service.
//!
//! The service is the program `on_tokio`, which names no sources. Unless all of
//! `cargo test --workspace` runs, build it first with
//! `cargo build --profile test --workspace --examples`.

use tidings::RealmId;
use tidings::call::{Call, CallError};
use tidings_mio::Node;

use super::realm::Cell;
use crate::common::{TIMEOUT, example};
use crate::stories::Outcome;
use crate::stories::shell::eventually;

promises! {
    a_service_refuses_a_stranger_that_the_stations_admit,
}

/// `calls.md`, "Who may call"
fn a_service_refuses_a_stranger_that_the_stations_admit(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", &["shop"])?;
    realm.stop_all();
    for host in realm.serving() {
        let file = format!("{}/station.toml", realm.layout.hosts()[host]);
        let line = format!("sed -i 's/^admit = .*/admit = [\"open\"]/' {file}");
        realm.shell.must(&line)?;
    }
    realm.await_service()?;
    let line = format!(
        "'{}' serve shop/node.toml echo",
        example("on_tokio").display()
    );
    let service = realm.shell.spawn("shop", &line).awaits("serving");
    let shop = realm.shell.must("tidings id shop/node.key")?;
    let call = |node: &Node, body: &'static str| {
        let call = Call::new(
            RealmId::of_name("demo"),
            shop.trim().parse().unwrap(),
            "echo",
            body,
        );
        node.call(&call.timeout(TIMEOUT))
    };

    realm.invite("desk", "")?;
    let desk = Node::open(realm.shell.site.folder.join("desk/node.toml")).unwrap();
    eventually(|| call(&desk, "desk").map_err(|error| error.to_string()))?;

    let far = realm.address(realm.far(), realm.socket(realm.far()));
    let stranger = Node::open(realm.shell.must(&format!("echo {far}"))?.trim()).unwrap();
    for _ in 0..2 {
        assert_eq!(call(&stranger, "stranger"), Err(CallError::NoResponder));
    }
    let warning = format!("refuses the caller {}", stranger.id());
    let service = service.awaits(&warning);
    assert_eq!(service.err().matches(&warning).count(), 1);
    assert_eq!(service.out(), "desk\n");
    Ok(())
}
