//! Starts the endpoint of a member, and carries out its steps on the serial line.

use alloc::boxed::Box;

use tidings::crypto::SecretKey;
use tidings::endpoint::{Address, Endpoint, Settings};
use tidings::{Duration, Entropy, Group, KeyId, NodeId, Now, RealmId, StationRef, Token};

use crate::board::{self, Uart};
use crate::host::{self, fail};
use crate::line::{Input, Line};
use crate::{limits, platform};

pub(crate) const REALM: &str = "demo";
const GROUP: &str = "demo/acme";
/// The only station.
pub(crate) const STATION: StationRef = StationRef(0);

/// Creates the endpoint from the device's key and the parts of its invitation.
// Inlining would keep the temporary copies of the endpoint in the stack frame of `main`.
#[inline(never)]
pub(crate) fn start(now: Now, epoch: u64) -> Box<Endpoint> {
    let realm = RealmId::of_name(REALM);
    let realm_key = KeyId::new(host::load(c"trust"));
    let grant = platform::file(c"grant").unwrap_or_else(|| fail!("provide the file grant"));
    let settings = Settings::new(SecretKey::from_seed(host::load(c"key")))
        // The bridge knows where the station is, so only the id matters here.
        .station(Address::tls(
            NodeId::new(host::load(c"station")),
            "bridge",
            7400,
        ))
        .group(
            Group::new(realm, GROUP)
                .pull_keys()
                .token(Token::new(grant)),
        )
        .configure(|config| limits::apply(config).trust(realm, realm_key))
        .dial_timeout(Duration::from_secs(5))
        .random_source(|| Some(host::random()));
    let node = Endpoint::new(
        settings,
        Some(epoch),
        now,
        Entropy::from_hardware(host::random()),
    );
    node.unwrap_or_else(|error| fail!("{error}")).into()
}

/// Carries out a `Step::Wait`. It passes on what the line has, or sleeps until an interrupt.
pub(crate) fn wait(node: &mut Endpoint, now: Now, line: &mut Line<Uart>, may_read: bool) {
    match line.read(&mut [0; 512], may_read) {
        Input::Connected => node
            .connected(now, STATION)
            .unwrap_or_else(|_| line.close()),
        Input::Bytes(bytes) => node.received(now, STATION, bytes),
        Input::Disconnected => node.disconnected(now, STATION),
        Input::Nothing => board::sleep(),
    }
}
