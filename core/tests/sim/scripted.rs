//! The scripted station does what its script says.

use tidings::code::{PublishRefusal, SubscribeRefusal};
use tidings::{Duration, Outcome};
use tidings_sim::{FrameKind, Script};

use crate::rig::{Rig, subscription};

const ROUTED: Outcome = Outcome::Routed { subscribers: 1 };

#[test]
fn refuses_publications_until_the_script_changes() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    rig.script(Script::default().refuse_publications(PublishRefusal::DedupFull));
    rig.publish();
    rig.script(Script::default());
    rig.publish();
    rig.run_ms(1000);
    assert_eq!(
        rig.outcomes(),
        [Outcome::Refused(PublishRefusal::DedupFull), ROUTED]
    );
    assert_eq!(rig.read(id), ["fact 2"]);
}

#[test]
fn refuses_subscriptions() {
    let mut rig = Rig::new(1);
    rig.script(Script::default().refuse_subscriptions(SubscribeRefusal::NotAllowed));
    let id = rig.subscribe(subscription());
    rig.publish();
    assert_eq!(rig.read(id), ["refused not_allowed"]);
    assert_eq!(rig.outcomes(), [Outcome::NoSubscriber]);
}

#[test]
fn withholds_only_the_chosen_kind() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    rig.script(Script::default().withhold(FrameKind::Published));
    rig.publish();
    rig.run_ms(5000);
    assert_eq!(rig.outcomes(), [Outcome::Unknown]);
    assert_eq!(rig.read(id), ["fact 1"]);
}

#[test]
fn delays_by_the_exact_time() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    rig.script(Script::default().delay(FrameKind::Published, Duration::from_secs(2)));
    rig.publish();
    rig.run_ms(1999);
    assert_eq!(rig.read(id), ["fact 1"]);
    assert_eq!(rig.outcomes(), []);
    rig.run_ms(1);
    assert_eq!(rig.outcomes(), [ROUTED]);
}

#[test]
fn a_restart_loses_positions_and_keeps_the_identity() {
    let mut rig = Rig::new(1);
    let id = rig.subscribe(subscription());
    let now = rig.net.now();
    rig.net.at_scripted(0).restart(now).expect("valid");
    rig.run_ms(5000);
    rig.publish();
    rig.run_ms(1000);
    assert_eq!(rig.read(id), ["interrupted io", "gap expired", "fact 1"]);
}

#[test]
fn no_subscriber_at_one_station_does_not_hide_topics_full_at_another() {
    let mut rig = Rig::new(2);
    rig.script(Script::default().refuse_publications(PublishRefusal::TopicsFull));
    rig.publish();
    assert_eq!(
        rig.outcomes(),
        [Outcome::Refused(PublishRefusal::TopicsFull)]
    );
}
