use tidings::station_endpoint::{StationEndpoint, Step};
use tidings_common::Clock;
use tidings_common::endpoint::dial_failure;
use tidings_common::station::{StationFile, StationLog};
use tidings_store::StoreThreads;

use crate::Result;
use crate::sockets::{Event, Sockets};

pub(crate) fn run(
    mut station: StationEndpoint,
    clock: Clock,
    mut sockets: Sockets,
    stores: &mut StoreThreads,
    file: &StationFile,
    log: &StationLog,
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
                let timeout = log.update(&mut station).min(clock.until(deadline));
                for event in sockets.wait(timeout)? {
                    match event {
                        Event::Accepted(stream, from) => {
                            let id = station.accepted(clock.now(), from.ip());
                            if sockets.add(id, stream).is_err() {
                                station.disconnected(clock.now(), id);
                            }
                        }
                        Event::Dialled(id, stream) => {
                            match stream.and_then(|it| sockets.add(id, it)) {
                                Ok(()) => station.connected(clock.now(), id),
                                Err(error) => station.failed(clock.now(), id, dial_failure(&error)),
                            }
                        }
                        Event::Readable(id) => match sockets.read(id, &mut buffer) {
                            Ok(bytes) => station.received(clock.now(), id, bytes),
                            Err(_) => station.disconnected(clock.now(), id),
                        },
                        Event::Writable(id) => station.writable(id),
                        Event::Reload => {
                            file.reload(log, |it| station.station_mut().set_rules(clock.now(), it));
                        }
                        Event::Stop => station.finish(clock.now()),
                    }
                }
                stores.answer(&mut station, clock.now());
            }
            Step::Dial(id, host, port) => sockets.dial(id, host.to_owned(), port),
            Step::Shutdown(id) => sockets.shut_down(id),
            Step::Close(id) => sockets.close(id),
            Step::Store(request) => stores.request(request),
            Step::Report(report) => log.report(&station, report),
            Step::Finished => return Ok(()),
            _ => {} // A later release may add steps.
        }
    }
}
