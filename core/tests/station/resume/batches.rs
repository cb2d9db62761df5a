//! Batched and cached output equals the output that is written frame by frame.

use tidings::wire::{self, Frame};
use tidings::{Intake, LinkId};

use super::with_ring;
use crate::common::{Fact, Far, TOPIC, at, realm, signer};
use crate::scripted_nodes::ScriptedNodes;

/// A minimal random generator.
struct Dice(u64);

impl Dice {
    fn below(&mut self, sides: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005);
        self.0 = self.0.wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % sides
    }
}

/// The same subscription on two links. Only one link offers spare capacity for batches.
struct TwinLinks {
    plain: LinkId,
    roomy: LinkId,
    room: usize,
}

/// The request of both links. Objects lie just below or just above the narrow limit.
struct Wanted {
    id: u64,
    filter: &'static str,
    max_frame: u32,
}

impl TwinLinks {
    fn new(nodes: &mut ScriptedNodes, wanted: &Wanted, room: usize) -> Self {
        let mut link = || {
            let now = at(nodes.now_ms);
            let mut far = Far::reading(&mut nodes.station, now, signer(9), wanted.max_frame);
            let subscribe = Frame::Subscribe(wire::Subscribe {
                id: wanted.id,
                realm: realm(),
                filter: wanted.filter,
                resume: None,
                worker: false,
            });
            let taken = far.frame(&mut nodes.station, now, &subscribe);
            assert_eq!(taken, Ok(Intake::Open));
            far.id
        };
        Self {
            plain: link(),
            roomy: link(),
            room,
        }
    }

    /// Polls the batched link, then the other up to the same length. Returns the shared bytes.
    fn read(&self, nodes: &mut ScriptedNodes, calls: u64) -> usize {
        let (mut roomy, mut plain, mut lent) = (Vec::new(), Vec::new(), 0);
        for _ in 0..calls {
            let Some((bytes, shared)) = poll(nodes, self.roomy, self.room) else {
                break;
            };
            roomy.extend(bytes);
            lent += shared;
        }
        while plain.len() < roomy.len() {
            let (bytes, _) = poll(nodes, self.plain, 0).expect("the other had as much");
            let length = u32::from_be_bytes(bytes[..4].try_into().expect("four bytes"));
            assert_eq!(bytes.len(), 4 + length as usize, "one frame at a time");
            plain.extend(bytes);
        }
        assert!(plain == roomy, "other frames, or others first");
        lent
    }
}

/// The output of one poll with the given spare capacity, and how much of it is shared.
fn poll(nodes: &mut ScriptedNodes, link: LinkId, room: usize) -> Option<(Vec<u8>, usize)> {
    let mut out = Vec::with_capacity(room);
    let transmit = nodes.station.poll_transmit(link, &mut out)?;
    assert!(room == 0 || out.capacity() == room || out.len() < 2048);
    assert!(transmit.len() < 20_000);
    let (bytes, lent) = (transmit.len(), transmit.body().len());
    out.extend_from_slice(transmit.body());
    assert_eq!(out.len(), bytes);
    let now = at(nodes.now_ms);
    nodes.station.handle_written(now, link, bytes);
    Some((out, lent))
}

fn fact(nodes: &ScriptedNodes, topic: &'static str, value: u64, ttl_ms: u32) -> Fact<'static> {
    Fact {
        topic,
        value,
        ttl_ms: Some(ttl_ms),
        published_at: at(nodes.now_ms).wall,
        ..Fact::numbered(nodes.published + 1)
    }
}

const LONG: &str = "weather/acme/app/a_topic_whose_name_is_so_long_that_a_fact_of_it_is_as_long_as_the_shortest_frame_that_a_side_may_announce_says/b_v1";

#[test]
fn batched_output_equals_unbatched_output() {
    let mut lent = 0;
    for seed in 0..40 {
        let mut dice = Dice(seed);
        let mut nodes = with_ring(100);
        let short = fact(&nodes, LONG, 0, 60_000).sign(&signer(7)).len() as u32;
        let (wide, narrow) = (wire::DEFAULT_MAX_FRAME, short + 4 + wire::MAX_HEAD as u32);
        assert!(narrow >= wire::MIN_MAX_FRAME, "{narrow}");
        let wanted = |id, filter, max_frame| Wanted {
            id,
            filter,
            max_frame,
        };
        let pairs: Vec<TwinLinks> = [
            wanted(1, TOPIC, wide),
            wanted(1, TOPIC, wide),
            wanted(1, TOPIC, wide),
            wanted(7, TOPIC, wide),
            wanted(30, TOPIC, wide),
            wanted(31, TOPIC, wide),
            wanted(700, TOPIC, wide),
            wanted(1, "weather/**", wide),
            wanted(2, "weather/**", wide),
            wanted(1, LONG, wide),
            wanted(1, LONG, narrow),
            wanted(5, LONG, wide),
        ]
        .iter()
        .map(|wanted| {
            let room = [600, 3000, 20_000, 65_536][dice.below(4) as usize];
            TwinLinks::new(&mut nodes, wanted, room)
        })
        .collect();
        for _ in 0..40 {
            let topic = [TOPIC, TOPIC, LONG][dice.below(3) as usize];
            for _ in 0..[1, 3, 12, 60][dice.below(4) as usize] {
                let value = [0, 0, 0, 1 << 40][dice.below(4) as usize];
                let ttl_ms = [60_000, 60_000, 60_000, 40][dice.below(4) as usize];
                let next = fact(&nodes, topic, value, ttl_ms);
                nodes.publish_next(next);
            }
            for pair in &pairs {
                if dice.below(8) == 0 {
                    nodes.wait(dice.below(40));
                }
                lent += pair.read(&mut nodes, [0, 1, 9, 1000][dice.below(4) as usize]);
            }
        }
        for pair in &pairs {
            lent += pair.read(&mut nodes, u64::MAX);
            assert_eq!(poll(&mut nodes, pair.plain, 0), None);
        }
        assert!(nodes.counter("skips") > 0);
    }
    assert!(lent > 0, "nothing was shared");
}
