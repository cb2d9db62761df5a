use tidings::endpoint::{Endpoint, Step, Store};
use tidings::testbed::{Host, Testbed};
use tidings::{Duration, Entropy, Sources, Subscribe};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// What survives a power cut. Use your own storage code here.
#[derive(Default)]
struct Flash {
    boots: u8,
    epoch: u64,
    orders: Option<Vec<u8>>,
}

fn boot(bed: &mut Testbed, device: Host, flash: &mut Flash) -> Result<Endpoint> {
    flash.boots += 1;
    let (settings, now) = (bed.take_over(device), bed.now(device));
    let entropy = Entropy::from_os([flash.boots; 32]); // Outside a test, this must be random.
    let mut node = Endpoint::new(settings, Some(flash.epoch), now, entropy)?;
    let request = Subscribe::new(node.realm_of("demo")?, "demo/acme/orders", Sources::Invited);
    match &flash.orders {
        Some(position) => node.read_with(now, request.resume_from(position)?)?,
        None => node.read_with(now, request.committing())?,
    };
    Ok(node)
}

#[test]
fn my_loop_does_its_duties_through_faults_and_power_cuts() -> Result<()> {
    let mut bed = Testbed::private("demo/acme");
    let (office, device) = (bed.invite("office"), bed.invite("device"));
    bed.audit(device);
    let (mut flash, mut socket) = (Flash::default(), None);
    let mut node = boot(&mut bed, device, &mut flash)?;

    bed.start_faults(1); // Try many seeds.
    for round in 0..160 {
        match round {
            0..40 => _ = bed.with(office, |it, now| it.submit(now, "demo/acme/orders", &round))?,
            40 => bed.stop_faults(),
            _ if bed.is_settled() => break,
            _ => {}
        }
        let end = bed.now(device).mono.saturating_add(Duration::from_secs(5));
        loop {
            let now = bed.now(device);
            match node.poll(now) {
                Step::Dial(station, _host, port) => match bed.connect(device, port) {
                    Ok(new) => {
                        socket = Some(new);
                        node.connected(now, station)?;
                    }
                    Err(reason) => node.failed(now, station, reason),
                },
                Step::Write(station, bytes) => {
                    let count = bed.write_socket(socket.ok_or("no socket")?, bytes);
                    node.wrote(now, station, count);
                }
                Step::Close(_) => _ = socket.take().map(|old| bed.close_socket(old)),
                Step::Store(request) => {
                    match &request {
                        Store::Epoch(block) => flash.epoch = block.bound(),
                        Store::Position(_, position) => flash.orders = Some(position.clone()),
                        _ => return Err("an unknown request".into()),
                    }
                    node.stored(request);
                }
                Step::Item(reader, item) => {
                    bed.consume(device, reader, &item); // Your application goes here.
                    node.commit(reader)?;
                }
                Step::Wait(wait) => {
                    let (deadline, station) = (wait.deadline, wait.may_read.first().copied());
                    match station
                        .zip(socket)
                        .map(|(at, it)| (at, bed.read_socket(it)))
                    {
                        Some((station, None)) => node.disconnected(now, station),
                        Some((station, Some(bytes))) if !bytes.is_empty() => {
                            node.received(now, station, &bytes);
                        }
                        _ if bed.cuts_power(device, &mut node) => {
                            (node, socket) = (boot(&mut bed, device, &mut flash)?, None);
                        }
                        _ if now.mono < end => bed.wait(device, deadline.min(end)),
                        _ => break,
                    }
                }
                _ => {}
            }
        }
    }
    Ok(bed.check()?)
}
