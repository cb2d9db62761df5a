//! Call messages that share a signature.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidings::call::{Call, CallError};
use tidings::crypto::Signer;
use tidings::wire::capability::{BATCH, CALLS};
use tidings::wire::{Frame, Phase, Publication};
use tidings::{Batches, RealmId};
use tidings_sim::{Deployment, FAKE_PROFILE};

use super::tampering::{End, call};
use super::{CALLER, CallerAndTarget, TARGET};
use crate::common::{Unreliable, at, base_config, counter, id_of, move_to, realm, signer};

/// Returns a caller whose inbox is accepted in each of these realms.
fn caller(key: impl Signer + 'static, batches: Batches, bits: u64, realms: &[RealmId]) -> End {
    let mut end = End::with(base_config(key).batches(batches), CALLS | bits);
    for (id, realm) in (1..).zip(realms) {
        let call = end.client.call(at(0), &call_in(*realm)).unwrap();
        end.client.cancel_call(call);
        end.sent();
        end.station.accept(&mut end.client, at(0), id);
    }
    end
}

fn call_in(realm: RealmId) -> Call {
    Call::new(realm, id_of(&signer(2)), "open", "")
}

/// Makes calls, and returns the id, the number and the batch size of all that the caller sends.
fn send(end: &mut End, now: u64, calls: &[Call]) -> Vec<(u64, u64, u8)> {
    for call in calls {
        end.client.call(at(now), call).unwrap();
    }
    let bodies = end.station.read(&mut end.client, at(now));
    let sent = bodies.iter().filter_map(|body| {
        let Ok(Frame::Publish(frame)) = Frame::decode(body, Phase::Established) else {
            return None;
        };
        let (opened, _) = Publication::open(frame.publication, FAKE_PROFILE).unwrap();
        Some((
            frame.id,
            opened.seq,
            opened.batch.map_or(1, |it| it.count()),
        ))
    });
    sent.collect()
}

fn sizes(end: &mut End, now: u64, calls: &[Call]) -> Vec<u8> {
    Vec::from_iter(send(end, now, calls).iter().map(|(.., size)| *size))
}

#[test]
fn the_messages_since_the_last_write_share_one_signature_for_each_realm() {
    let realms = [realm(), RealmId::of_name("other")];
    let mut end = caller(signer(1), Batches::Sign, BATCH, &realms);
    let mixed = [0, 1, 0, 1, 0].map(|index| call_in(realms[index]));
    let sent = send(&mut end, 0, &mixed);
    assert!(sent.iter().map(|(.., size)| *size).eq([3, 2, 3, 2, 3]));
    assert!(sent.is_sorted(), "they keep their order");
    assert_eq!(sizes(&mut end, 0, &[call()]), [1], "none waits for more");
}

#[test]
fn call_batches_need_the_setting_and_the_capability() {
    for (batches, bits) in [(Batches::Accept, BATCH), (Batches::Sign, 0)] {
        let mut end = caller(signer(1), batches, bits, &[realm()]);
        assert_eq!(sizes(&mut end, 0, &[call(), call()]), [1, 1]);
    }
}

#[test]
fn a_message_that_is_turned_back_returns_under_its_number_and_ends_batches_for_a_minute() {
    let mut end = caller(signer(1), Batches::Sign, BATCH, &[realm()]);
    let two = [call(), call()];
    for (id, seq, _) in send(&mut end, 0, &two) {
        let turned_back = Frame::SignSingly(id);
        end.station
            .frame(&mut end.client, at(0), &turned_back)
            .map(drop)
            .unwrap();
        assert!(matches!(send(&mut end, 0, &[])[..], [(_, again, 1)] if again == seq));
    }
    assert_eq!(sizes(&mut end, 59_999, &two), [1, 1]);
    assert_eq!(sizes(&mut end, 60_000, &two), [2, 2]);
}

#[test]
fn a_failed_batch_signature_fails_its_calls_and_blocks_nothing() {
    let fails = Arc::new(AtomicBool::new(false));
    let key = Unreliable(Arc::clone(&fails));
    let mut end = caller(key, Batches::Sign, BATCH, &[realm()]);
    fails.store(true, Ordering::Relaxed);
    let calls = [(); 2].map(|()| end.client.call(at(0), &call()).unwrap());
    assert!(sizes(&mut end, 0, &[]).is_empty());
    fails.store(false, Ordering::Relaxed);
    move_to(&mut end.client, at(0));
    for call in calls {
        assert_eq!(end.client.poll_reply(call), Some(Err(CallError::Signer)));
    }
    assert_eq!(sizes(&mut end, 0, &[call(), call()]), [2, 2]);
}

#[test]
fn a_burst_of_calls_runs_once_whichever_end_reads_batches() {
    use Batches::{Off, Sign};
    for (batches, target_at) in [[Sign, Sign], [Sign, Off], [Off, Sign]]
        .into_iter()
        .flat_map(|batches| [(batches, 0), (batches, 1)])
    {
        let mut site = Deployment::new(1, false);
        site.add_mesh(2, |config| config.batch_signatures(true));
        for (key, station, batches) in [(CALLER, 0, batches[0]), (TARGET, target_at, batches[1])] {
            site.add_host(key, &[station]);
            site.start(key, |config| config.batches(batches));
        }
        let service = super::serve(&mut site);
        let mut pair = CallerAndTarget { site, service };
        let requests = Vec::from_iter((0..100).map(|n| pair.request("reverse", &[n, 0])));
        let calls = pair.site.with(CALLER, |client, now| {
            Vec::from_iter(requests.iter().map(|it| client.call(now, it).unwrap()))
        });
        assert_eq!((0..5).map(|_| pair.answer()).sum::<usize>(), 100);
        for (n, call) in (0..).zip(calls) {
            assert_eq!(pair.result(call), Some(Ok(vec![0, n])), "{batches:?}");
        }
        let count = |name| -> u64 {
            let stations =
                (0..2).map(|index| pair.site.net.running_station(index).unwrap().status());
            stations.map(|it| counter(&it.counters, name)).sum()
        };
        let (batched, turned_back) = (count("batch_signed"), count("turned_back"));
        match batches {
            [Sign, Sign] => assert!(batched >= 300 && turned_back == 0, "{batched}"),
            _ => assert!((1..=32).contains(&turned_back), "{batches:?}"),
        }
    }
}
