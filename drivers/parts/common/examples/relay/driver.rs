use tidings::station_endpoint::{StationEndpoint, Step};
use tidings_common::Clock;
use tidings_store::StoreThreads;

use crate::Result;
use crate::sockets::{Event, Sockets};

pub(crate) fn run(
    mut station: StationEndpoint,
    clock: Clock,
    mut sockets: Sockets,
    stores: &mut StoreThreads,
) -> Result<()> {
    let mut buffer = vec![0; 65_536];
    loop {
        match station.poll(clock.now()) {
            Step::Write(id, bytes) => match sockets.write(id, bytes) {
                Ok(count) => station.wrote(clock.now(), id, count),
                Err(_) => station.disconnected(clock.now(), id),
            },
            Step::Watch(id, interest) => sockets.watch(id, interest),
            Step::Wait(deadline) => {
                for event in sockets.wait(clock.until(deadline))? {
                    match event {
                        Event::Accepted(stream, from) => {
                            let id = station.accepted(clock.now(), from.ip());
                            if sockets.add(id, stream).is_err() {
                                station.disconnected(clock.now(), id);
                            }
                        }
                        Event::Readable(id) => match sockets.read(id, &mut buffer) {
                            Ok(bytes) => station.received(clock.now(), id, bytes),
                            Err(_) => station.disconnected(clock.now(), id),
                        },
                        Event::Writable(id) => station.writable(id),
                        Event::Stop => station.finish(clock.now()),
                    }
                }
                stores.answer(&mut station, clock.now());
            }
            Step::Shutdown(id) => sockets.shut_down(id),
            Step::Close(id) => sockets.close(id),
            Step::Store(request) => stores.request(request),
            Step::Report(report) => eprintln!("{report}"),
            Step::Finished => return Ok(()),
            _ => {} // This station has no peers to dial, and no backbone.
        }
    }
}
