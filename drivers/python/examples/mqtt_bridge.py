"""Copies MQTT messages into tidings. Usage: mqtt_bridge.py NODE_TOML HOST PORT"""

import sys
import time
from contextlib import suppress

import paho.mqtt.client as mqtt
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.reasoncodes import ReasonCode

import tidings

FILTER = "sensors/#"
PREFIX = "demo/acme/mqtt"


def on_connect(
    client: mqtt.Client, _node: object, flags: mqtt.ConnectFlags, code: ReasonCode, _more: object
) -> None:
    print(f"MQTT: {code}", file=sys.stderr)
    # A second subscription would bring the retained messages again.
    if not flags.session_present:
        client.subscribe(FILTER, qos=1)


def store(node: tidings.Node, message: mqtt.MQTTMessage) -> None:
    body: bytes | str = bytes(message.payload)
    with suppress(UnicodeDecodeError):
        body = message.payload.decode()
    fact = {"at": time.time(), "topic": message.topic, "body": body}
    try:
        node.send(f"{PREFIX}/{message.topic}", fact)
    except tidings.PayloadError:
        # Readers learn of a message that is too large, and it blocks no other.
        node.send(PREFIX, {**fact, "body": None, "dropped_bytes": len(message.payload)})
    except tidings.InvalidArgument:
        # MQTT allows topics that tidings does not, such as those with an empty segment.
        node.send(PREFIX, fact)


def on_message(client: mqtt.Client, node: tidings.Node, message: mqtt.MQTTMessage) -> None:
    store(node, message)
    # The broker keeps a message until now, so an error or a crash loses none.
    client.ack(message.mid, message.qos)


def main(config: str, host: str, port: str) -> None:
    with tidings.open(config) as node:
        client = mqtt.Client(
            CallbackAPIVersion.VERSION2,
            client_id=f"tidings-{node.id[:12]}",
            clean_session=False,
            userdata=node,
            manual_ack=True,
        )
        client.on_connect, client.on_message = on_connect, on_message
        client.connect_async(host, int(port))
        client.loop_forever(retry_first_connection=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
