"""Copies MQTT messages into tidings. Usage: mqtt_bridge.py NODE_TOML HOST PORT [FILTER]

The bridge saves its filter beside NODE_TOML, so that it can unsubscribe from an earlier one. It
exits with an error if the broker refuses the subscription.

If the broker lacks MQTT 5, raise its limit on messages in flight, because the bridge can sync only
that many at once.
"""

import queue
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode
from paho.mqtt.subscribeoptions import SubscribeOptions

import tidings

FILTER = "sensors/#"
PREFIX = "demo/acme/mqtt"
# The most messages that share one sync.
GROUP = 1000
# The most messages that the broker may send before the bridge has acknowledged them.
WINDOW = 10_000
SMALL_WINDOW = (
    "warning: without MQTT 5, the broker limits how many messages share one sync. "
    "for high rates, raise its limit on messages in flight"
)


class Arrival(NamedTuple):
    message: mqtt.MQTTMessage
    at: float
    connection: int


class Source:
    """A lasting session at the broker. Its thread keeps receiving while the bridge syncs."""

    def __init__(self, client_id: str, broker: tuple[str, int], topics: str, saved: Path) -> None:
        self.client_id, self.broker = client_id, broker
        self.topics, self.saved = topics, saved
        # A session keeps its filters and cannot list them, so `saved` has that of the last run.
        self.earlier = saved.read_text("utf-8") if saved.exists() else ""
        self.connection = 0
        self.arrivals: queue.Queue[Arrival | SystemExit] = queue.Queue(GROUP)
        self.is_version_settled = False
        self.connect(has_version_5=True)

    def connect(self, has_version_5: bool) -> None:
        self.has_version_5 = has_version_5
        self.client = mqtt.Client(
            CallbackAPIVersion.VERSION2,
            self.client_id,
            clean_session=None if has_version_5 else False,
            protocol=mqtt.MQTTv5 if has_version_5 else mqtt.MQTTv311,
            manual_ack=True,
        )
        self.client.on_connect = lambda _client, _data, flags, code, _more: self.greet(flags, code)
        self.client.on_subscribe = lambda _client, _data, _id, codes, _more: self.check(codes[0])
        self.client.on_unsubscribe = lambda *_: self.save_filter()
        self.client.on_disconnect = lambda _client, _data, _flags, code, _more: self.lost(code)
        self.client.on_message = lambda _client, _data, message: self.receive(message)
        if has_version_5:
            session = Properties(PacketTypes.CONNECT)  # type: ignore[no-untyped-call,unused-ignore]
            session.SessionExpiryInterval = 0xFFFFFFFF  # never
            session.ReceiveMaximum = WINDOW
            self.client.connect_async(*self.broker, clean_start=False, properties=session)
        else:
            self.client.connect_async(*self.broker)
        self.client.loop_start()

    def greet(self, flags: mqtt.ConnectFlags, code: ReasonCode) -> None:
        print(f"MQTT: {code}", file=sys.stderr)
        if code.is_failure:
            return
        self.is_version_settled = True
        if not self.has_version_5:
            print(SMALL_WINDOW, file=sys.stderr)
        # Only a filter that is new to the session should bring its retained messages.
        options = SubscribeOptions(qos=1, retainHandling=SubscribeOptions.RETAIN_SEND_IF_NEW_SUB)
        try:
            if self.has_version_5:
                self.client.subscribe(self.topics, options=options)
            elif not flags.session_present or self.earlier != self.topics:
                self.client.subscribe(self.topics, qos=1)
        except ValueError as error:
            self.refuse(error)

    def check(self, code: ReasonCode) -> None:
        # With less than QoS 1, the broker would drop messages while the bridge is away.
        if code != "Granted QoS 1":
            self.refuse(code)
        elif not self.earlier:
            self.save_filter()
        elif self.earlier != self.topics:
            self.client.unsubscribe(self.earlier)

    def refuse(self, cause: object) -> None:
        problem = f"cannot subscribe to {self.topics!r} with QoS 1 ({cause})"
        self.arrivals.put(SystemExit(f"{problem}. check the filter and the broker's permissions"))

    def save_filter(self) -> None:
        self.earlier = self.topics
        try:
            self.saved.write_text(self.topics, "utf-8")
        except OSError as error:
            print(f"warning: a later filter will not replace this one: {error}", file=sys.stderr)

    def lost(self, code: ReasonCode) -> None:
        print(f"MQTT: disconnected ({code})", file=sys.stderr)
        self.connection += 1
        # A broker that lacks a version may refuse it for any reason, or just hang up.
        if not self.is_version_settled:
            self.client.loop_stop()
            time.sleep(0 if self.has_version_5 else 5)
            self.connect(not self.has_version_5)

    def receive(self, message: mqtt.MQTTMessage) -> None:
        self.arrivals.put(Arrival(message, time.time(), self.connection))

    def take_group(self) -> list[Arrival]:
        """Waits for one message, and returns it with those that have arrived behind it."""
        group: list[Arrival] = []
        for _ in range(max(1, self.arrivals.qsize())):
            arrival = self.arrivals.get()
            if isinstance(arrival, SystemExit):
                raise arrival
            group.append(arrival)
        return group

    def acknowledge(self, arrival: Arrival) -> None:
        # On a later connection, the same number may stand for another message.
        if arrival.connection == self.connection:
            self.client.ack(arrival.message.mid, arrival.message.qos)


def submit(node: tidings.Node, arrival: Arrival) -> None:
    message = arrival.message
    body: bytes | str = bytes(message.payload)
    with suppress(UnicodeDecodeError):
        body = message.payload.decode()
    fact = {"at": arrival.at, "topic": message.topic, "body": body}
    # MQTT allows topics that tidings does not, such as those with an empty segment.
    for topic in (f"{PREFIX}/{message.topic}", PREFIX):
        with suppress(tidings.InvalidArgument):
            node.submit(topic, fact)
            return
    # Readers learn of a message that is too large, and it blocks no other.
    node.submit(PREFIX, {**fact, "body": None, "dropped_bytes": len(message.payload)})


def main(config: str, host: str, port: str, topics: str = FILTER) -> None:
    with tidings.open(config) as node:
        saved = Path(f"{config}.mqtt-filter")
        source = Source(f"tidings-{node.id[:12]}", (host, int(port)), topics, saved)
        while True:
            group = source.take_group()
            for arrival in group:
                submit(node, arrival)
            node.flush()
            # The broker keeps the messages until now, so an error or a crash loses none.
            for arrival in group:
                source.acknowledge(arrival)


if __name__ == "__main__":
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    main(*sys.argv[1:])
