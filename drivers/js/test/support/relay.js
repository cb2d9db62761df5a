// The network between a page and its station.

import { once } from "node:events";
import { connect, createServer } from "node:net";

import { defer } from "./processes.js";

/**
 * A relay to `port`, which holds the station's bytes until both sides have been quiet for
 * `quietMs`. With a fixed delay, the time in which a busy page works off one answer would count as
 * further round trips.
 *
 * `roundTrips` is the longest chain of requests and answers on a connection, with TCP's handshake.
 * It takes every write for a reaction to all that its writer has received, so it is an upper bound.
 */
export async function relay(t, port, quietMs = 0) {
  const [sockets, silent] = [[], new Set()];
  let isCut = false;
  const server = createServer({ noDelay: true }, (near) => {
    if (isCut) return near.destroy();
    const far = connect({ port, host: "127.0.0.1", noDelay: true });
    sockets.push(...[near, far].map((socket) => socket.on("error", () => {})));
    const forward = (action) => silent.has(near) || action();
    const held = [];
    const release = setTimeout(() => held.splice(0).forEach(forward), quietMs);
    const delay = (action) => {
      held.push(action);
      release.refresh();
    };
    let [asked, answered] = [1, 1];
    near.on("data", (bytes) => {
      asked = answered + 1;
      release.refresh();
      forward(() => far.write(bytes));
    });
    far.on("data", (bytes) => {
      const number = asked;
      delay(() => {
        network.roundTrips = answered = number;
        near.write(bytes);
      });
    });
    near.on("close", () => forward(() => far.end()));
    far.on("close", () => delay(() => near.end()));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const network = {
    port: server.address().port,
    roundTrips: 0,
    /** Leads an address or an invitation through the relay. */
    divert: (target) => target.replaceAll(`127.0.0.1:${port}`, `127.0.0.1:${network.port}`),
    /** The present connections pass nothing more, as after a change of network. */
    silence: () => sockets.forEach((socket) => silent.add(socket)),
    /** Ends the connections, and refuses new ones until `restore`. */
    cut() {
      isCut = true;
      sockets.forEach((socket) => socket.destroy());
    },
    restore: () => void (isCut = false),
  };
  defer(t, () => (network.cut(), server.close()));
  return network;
}

/** Returns an address that leads to the station at `address`, with this round trip. */
export async function distant(t, address, roundTripMs) {
  const url = new URL(address);
  const station = { host: url.hostname, port: url.port, noDelay: true };
  const pass = (from, to) => {
    from.on("data", (bytes) => setTimeout(() => to.write(bytes), roundTripMs / 2));
    from.on("close", () => setTimeout(() => to.end(), roundTripMs / 2));
    from.on("error", () => {});
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect(station);
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(t, () => server.close());
  url.port = server.address().port;
  return url.href;
}
