use tidings::station_endpoint::{StationEndpoint, Step, Store};
use tidings_common::Clock;
use tidings_store::{LogStore, RecordStore};

use crate::Result;
use crate::sockets::{Event, Sockets};

pub(crate) fn run(
    mut station: StationEndpoint,
    clock: Clock,
    mut sockets: Sockets,
    mut log: LogStore,
    mut records: RecordStore,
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
            }
            Step::Shutdown(id) => sockets.shut_down(id),
            Step::Close(id) => sockets.close(id),
            // The stores block this loop. A busy station gives each of them a thread.
            Step::Store(Store::Log(realm, request)) => {
                let event = log.handle(request);
                station.log_answered(clock.now(), realm, event);
            }
            Step::Store(Store::Records(writes)) => {
                let is_stored = records.write(&writes).is_ok();
                station.records_stored(clock.now(), is_stored);
            }
            Step::Report(report) => eprintln!("{report}"),
            Step::Finished => return Ok(()),
            _ => {} // This station has no peers to dial, and no backbone.
        }
    }
}
