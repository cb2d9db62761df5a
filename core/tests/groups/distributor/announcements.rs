//! A publisher that relies on its stations' announcements notices every change of its distributors.
//! The vectors in `announcements.json` check when a station sends one.

use tidings::record::{Query, Statement, key_id};
use tidings::wire::capability::{ADVERTISED, RECORDS};
use tidings::{LinkError, StationConfig};

use super::*;
use crate::common::{at, secs, signer, station};

const SUCCESSOR: u64 = 4;
const NEW_ORG_KEY: u64 = 77;
/// A check is due after 45 s.
const NEXT_CHECK: u64 = 46_000;

/// Stations of which the distributor uses `of_distributor`, and the writer `of_writer`.
fn with_stations(meshes: &[usize], of_distributor: &[usize], of_writer: &[usize]) -> Deployment {
    let mut site = Deployment::new(1, false);
    for &count in meshes {
        site.add_mesh(count, |config| config);
    }
    for (node, stations) in [
        (DISTRIBUTOR, of_distributor),
        (SUCCESSOR, of_distributor),
        (WRITER, of_writer),
    ] {
        site.add_node(node, stations);
        site.admit(node);
    }
    site.run_ms(1000);
    site.delegate(DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, |config| config);
    site
}

/// A writer that has its key, and has begun to rely on announcements.
fn settled_writer(site: &mut Deployment) -> Member {
    let writer = Member::join(site, WRITER);
    site.run_ms(NEXT_CHECK);
    writer.publish(site).unwrap();
    assert_eq!(writer.keys(site).stats.pulls, 1);
    writer
}

fn restart_distributor(site: &mut Deployment) {
    site.restart(DISTRIBUTOR, DISTRIBUTOR);
    site.distribute(DISTRIBUTOR, |config| config);
}

fn admitted_by(site: &mut Deployment, node: u64) -> u64 {
    let status = site.with(node, |client, _| client.distributor_status());
    status.unwrap().pulls.get("admitted").map_or(0, |it| *it)
}

/// Gives the organisation a new key, which delegates the successor.
fn replace_org_key(site: &mut Deployment) {
    let (org, org_key) = (Deployment::ORG, key_id(&site.signer(NEW_ORG_KEY)));
    let directory = Statement::Directory {
        org: org.into(),
        org_key,
    };
    site.issue(Deployment::REALM_KEY, directory);
    let delegation = Statement::Delegation {
        org: org.into(),
        node: site.id(SUCCESSOR),
        distributor: true,
    };
    site.issue(NEW_ORG_KEY, delegation);
    site.distribute(SUCCESSOR, |config| config);
}

#[test]
fn a_restart_is_noticed_at_the_next_check_whichever_station_of_a_mesh_has_stored_it() {
    for of_writer in [&[0][..], &[1], &[1, 2], &[0, 1, 2, 3]] {
        let site = &mut with_stations(&[4], &[0], of_writer);
        settled_writer(site);
        restart_distributor(site);
        site.run_ms(NEXT_CHECK);
        assert_eq!(admitted_by(site, DISTRIBUTOR), 1, "{of_writer:?}");
    }
}

#[test]
fn a_replaced_organisation_key_is_noticed_at_the_next_check() {
    for of_writer in [0, 1] {
        let site = &mut with_stations(&[2], &[0], &[of_writer]);
        let writer = settled_writer(site);
        replace_org_key(site);
        site.run_ms(NEXT_CHECK);
        let failed = writer.keys(site).failed;
        assert_eq!(failed, Some(UnopenedReason::NotAuthorized));
    }
}

#[test]
fn an_expired_advertisement_is_noticed_once_the_members_own_clock_says_so() {
    for behind in [0, 2 * MINUTE] {
        let site = &mut with_stations(&[1], &[0], &[0]);
        site.delegate(SUCCESSOR);
        site.distribute(SUCCESSOR, |config| config);
        site.step_clock(WRITER, -(behind as i64));
        let writer = settled_writer(site);
        // The writer's own distributor stays, so only the check can cause another pull.
        let unused = [DISTRIBUTOR, SUCCESSOR].map(|node| (admitted_by(site, node), node));
        site.kill(unused.into_iter().min().unwrap().1);
        site.run_ms(4 * MINUTE + behind);
        assert_eq!(writer.keys(site).stats.pulls, 1);
        site.run_ms(15_000 + NEXT_CHECK);
        assert_eq!(writer.keys(site).stats.pulls, 2, "{behind} ms behind");
    }
}

#[test]
fn a_station_that_has_missed_a_lookup_is_asked_again() {
    let obstacles: [fn(&mut Deployment, bool); 2] = [
        |site, is_there| {
            let delay = secs(is_there.into());
            site.net.delay(site.index(WRITER), 1, delay);
        },
        |site, is_there| site.net.at_station(1).set_records_available(!is_there),
    ];
    for set_obstacle in obstacles {
        // The first station keeps a copy of the old advertisement, and never gets the new one.
        let site = &mut with_stations(&[1, 1], &[1], &[0, 1]);
        let query = Query::Distributors(Deployment::realm(), Deployment::ORG.into());
        let request = site.with(WRITER, |client, now| client.find_records(now, query));
        site.run_ms(10);
        let found = site.with(WRITER, |client, _| client.poll_found(request.unwrap()));
        assert!(site.put(0, &found.unwrap().unwrap()[0]));
        settled_writer(site);

        restart_distributor(site);
        set_obstacle(site, true);
        site.run_ms(NEXT_CHECK + 5000);
        assert_eq!(admitted_by(site, DISTRIBUTOR), 0);
        set_obstacle(site, false);
        site.run_ms(NEXT_CHECK);
        assert_eq!(admitted_by(site, DISTRIBUTOR), 1);
    }
}

#[test]
fn a_station_announces_that_its_records_are_out_of_date() {
    let (mut station, now) = (station(StationConfig::new(signer(1))), at(0));
    let mut member = Far::dial_with(&mut station, now, signer(2), RECORDS | ADVERTISED);
    let find = Frame::FindRecords(wire::FindRecords {
        id: 1,
        key: [7; 32],
    });
    assert!(member.frame(&mut station, now, &find).is_ok());
    assert_eq!(member.read(&mut station, now).len(), 1);
    station.set_records_available(false);
    let bodies = member.read(&mut station, now);
    let frames = Vec::from_iter(bodies.iter().map(|it| Frame::decode_with(it, ADVERTISED)));
    assert!(matches!(frames[..], [Ok(Frame::Advertised)]), "{frames:?}");
}

#[test]
fn a_station_takes_no_announcement_from_a_node() {
    let (mut station, now) = (station(StationConfig::new(signer(1))), at(0));
    let mut member = Far::dial_with(&mut station, now, signer(2), RECORDS | ADVERTISED);
    let result = member.frame(&mut station, now, &Frame::Advertised);
    assert_eq!(result, Err(LinkError::UnexpectedFrame));
}

#[test]
fn a_grant_from_a_replaced_key_does_not_lead_to_its_distributor() {
    let site = &mut with_stations(&[1], &[0], &[0]);
    replace_org_key(site);
    let writer = Member::join(site, WRITER);
    let failed = writer.keys(site).failed;
    assert_eq!(failed, Some(UnopenedReason::NotAuthorized));
    assert!(status(site).pulls.is_empty());
}
