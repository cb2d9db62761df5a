use super::*;

fn limits() -> ConnectionLimits {
    let mut limits = ConnectionLimits::default();
    limits.handshakes = 5;
    limits.handshakes_per_address = 2;
    limits.links_per_address = 3;
    limits
}

const fn second(n: u64) -> Instant {
    Instant::from_millis(n * 1000)
}

const NOW: Instant = second(0);

fn at(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn linked(limiter: &ConnectionLimiter, from: &str) -> ConnectionPermit {
    let mut permit = limiter.acquire(at(from), true, NOW).unwrap();
    permit.finish_handshake();
    permit
}

#[test]
fn other_hosts_leave_a_quarter_of_the_reserve_to_this_one() {
    let limiter = ConnectionLimiter::with_reserve(limits(), 1, 4);
    let refusal = |from| limiter.acquire(at(from), true, NOW).err();
    let _remote = [1, 2, 3, 4].map(|host| linked(&limiter, &format!("192.0.2.{host}")));
    assert_eq!(refusal("192.0.2.5"), Some(LimitReached::Links));
    let _local = linked(&limiter, "127.0.0.1");
    assert_eq!(refusal("127.0.0.1"), Some(LimitReached::Links));
}

#[test]
fn an_address_has_its_share_and_others_have_theirs() {
    let limiter = ConnectionLimiter::new(limits(), 100);
    let mut one = limiter.acquire(at("192.0.2.1"), true, NOW).unwrap();
    let two = limiter.acquire(at("192.0.2.1"), true, NOW).unwrap();
    let refused = limiter.acquire(at("192.0.2.1"), true, NOW).err();
    assert_eq!(refused, Some(LimitReached::AddressHandshakes));
    let other = limiter.acquire(at("192.0.2.2"), true, NOW).unwrap();
    // Plain TCP does not count against the handshake limit.
    assert!(limiter.acquire(at("192.0.2.1"), false, NOW).is_ok());
    // An established link still counts for its address.
    one.finish_handshake();
    one.finish_handshake();
    let mut three = limiter.acquire(at("192.0.2.1"), true, NOW).unwrap();
    three.finish_handshake();
    let refused = limiter.acquire(at("192.0.2.1"), true, NOW).err();
    assert_eq!(refused, Some(LimitReached::AddressLinks));
    drop(two);
    let again = limiter.acquire(at("192.0.2.1"), true, second(1)).unwrap();
    let status = limiter.status();
    assert_eq!(
        (status.open, status.handshakes, status.addresses),
        (4, 2, 2)
    );
    assert_eq!(status.refused(LimitReached::AddressHandshakes), 1);
    assert_eq!(status.refused(LimitReached::AddressLinks), 1);
    drop((one, three, other, again));
    let status = limiter.status();
    assert_eq!(
        (status.open, status.handshakes, status.addresses),
        (0, 0, 0)
    );
}

#[test]
fn total_handshakes_and_connections_are_limited() {
    let limiter = ConnectionLimiter::new(limits(), 7);
    let handshaking: Vec<ConnectionPermit> = (0..5)
        .map(|n| {
            limiter
                .acquire(at(&format!("192.0.2.{n}")), true, NOW)
                .unwrap()
        })
        .collect();
    let refused = limiter.acquire(at("192.0.2.9"), true, NOW).err();
    assert_eq!(refused, Some(LimitReached::Handshakes));
    drop(handshaking);
    drop(limiter.acquire(at("192.0.2.9"), false, second(1)));
    let links: Vec<ConnectionPermit> = (0..7)
        .map(|n| linked(&limiter, &format!("192.0.2.{n}")))
        .collect();
    assert_eq!(
        limiter.acquire(at("192.0.2.9"), true, NOW).err(),
        Some(LimitReached::Links)
    );
    drop(links);
    assert!(limiter.acquire(at("192.0.2.9"), true, NOW).is_ok());
}

#[test]
fn an_ipv6_host_is_its_first_64_bits_and_a_mapped_address_is_ipv4() {
    let limiter = ConnectionLimiter::new(limits(), 100);
    let _same = [
        linked(&limiter, "2001:db8:0:1::1"),
        linked(&limiter, "2001:db8:0:1:ffff::2"),
        linked(&limiter, "2001:db8:0:1:0:8::3"),
    ];
    let refused = limiter.acquire(at("2001:db8:0:1::4"), true, NOW).err();
    assert_eq!(refused, Some(LimitReached::AddressLinks));
    assert!(limiter.acquire(at("2001:db8:0:2::1"), true, NOW).is_ok());
    let _mapped = [
        linked(&limiter, "::ffff:192.0.2.1"),
        linked(&limiter, "192.0.2.1"),
        linked(&limiter, "::ffff:192.0.2.1"),
    ];
    assert_eq!(limiter.status().addresses, 2);
    let refused = limiter.acquire(at("192.0.2.1"), true, NOW).err();
    assert_eq!(refused, Some(LimitReached::AddressLinks));
}

#[test]
fn loopback_is_exempt_from_address_limits_by_default() {
    for (bound_loopback, limit) in [
        (false, LimitReached::Links),
        (true, LimitReached::AddressLinks),
    ] {
        let mut limits = limits();
        limits.bound_loopback = bound_loopback;
        let limiter = ConnectionLimiter::new(limits, 7);
        for address in ["127.0.0.1", "::1", "::ffff:127.0.0.9"] {
            let mut state = Vec::new();
            let refused = loop {
                match limiter.acquire(at(address), true, NOW) {
                    Ok(mut permit) => {
                        permit.finish_handshake();
                        state.push(permit);
                    }
                    Err(limit) => break limit,
                }
            };
            assert_eq!(refused, limit);
            assert_eq!(state.len(), if bound_loopback { 3 } else { 7 });
        }
    }
}

/// Signatures per second are limited, however quickly handshakes fail.
#[test]
fn only_a_failed_handshake_counts_for_a_second() {
    let limiter = ConnectionLimiter::new(limits(), 100);
    let (mut signed, mut others) = ([0; 3], 0);
    for milli in 0..2999 {
        let now = Instant::from_millis(milli);
        // The peer disconnects right after the station's reply.
        let entered = limiter.acquire(at("192.0.2.1"), true, now).is_ok();
        signed[milli as usize / 1000] += usize::from(entered);
        let mut link = limiter.acquire(at("192.0.2.2"), true, now).unwrap();
        link.finish_handshake();
        others += 1;
    }
    assert_eq!((signed, others), ([2, 2, 2], 2999));
    // No connection is open, and the entries expire after a second.
    let status = limiter.status();
    assert_eq!(
        (status.open, status.handshakes, status.addresses),
        (0, 0, 0)
    );
    let _last = limiter.acquire(at("192.0.2.3"), true, second(9)).unwrap();
    // The total limit applies across addresses.
    let failed = |n| limiter.acquire(at(&format!("198.51.100.{n}")), true, second(10));
    let kept = (0..99).filter(|n| failed(*n).is_ok()).count();
    assert_eq!(kept, limits().handshakes - 1);
    // Slow handshakes and loopback handshakes are released at once.
    let limiter = ConnectionLimiter::new(limits(), 100);
    let long = limiter.acquire(at("192.0.2.1"), true, NOW).unwrap();
    drop((long, limiter.acquire(at("192.0.2.1"), true, NOW).unwrap()));
    assert!(limiter.acquire(at("192.0.2.1"), true, second(1)).is_ok());
    let here = (0..99).filter(|_| limiter.acquire(at("127.0.0.1"), true, NOW).is_ok());
    assert_eq!(here.count(), 99);
}

#[test]
fn rejections_are_reported_at_once_and_then_in_batches() {
    let limiter = ConnectionLimiter::new(limits(), 100);
    assert_eq!(limiter.report(second(0)), None);
    let _inside = [
        limiter.acquire(at("192.0.2.1"), true, NOW).unwrap(),
        limiter.acquire(at("192.0.2.1"), true, NOW).unwrap(),
    ];
    limiter.acquire(at("192.0.2.1"), true, NOW).unwrap_err();
    let report = limiter.report(second(1)).unwrap();
    assert_eq!(
        (report.limit, report.count),
        (LimitReached::AddressHandshakes, 1)
    );
    for _ in 0..1000 {
        limiter
            .acquire(at("::ffff:192.0.2.1"), true, NOW)
            .unwrap_err();
    }
    assert_eq!(limiter.report(second(10)), None);
    let report = limiter.report(second(11)).unwrap();
    assert_eq!((report.count, report.last), (1000, at("::ffff:192.0.2.1")));
    assert!(report.to_string().contains("1000"), "{report}");
    assert_eq!(limiter.report(second(30)), None);
}

#[test]
fn bounds_that_contradict_each_other_are_refused_by_name() {
    assert_eq!(ConnectionLimits::default().check(), Ok(()));
    let wrong = |change: fn(&mut ConnectionLimits)| {
        let mut limits = ConnectionLimits::default();
        change(&mut limits);
        limits.check().unwrap_err().setting
    };
    assert_eq!(wrong(|l| l.handshakes = 0), "connection_limits.handshakes");
    let shares = "connection_limits.handshakes_per_address";
    assert_eq!(wrong(|l| l.handshakes_per_address = 0), shares);
    assert_eq!(wrong(|l| l.handshakes_per_address = 1025), shares);
    assert_eq!(
        wrong(|l| l.links_per_address = 63),
        "connection_limits.links_per_address"
    );
}

#[test]
fn every_bound_has_its_place_and_its_text() {
    for (at, limit) in LimitReached::ALL.iter().enumerate() {
        assert_eq!(*limit as usize, at);
        assert!(!limit.text().is_empty() && limit.to_string().len() > 15);
    }
}
