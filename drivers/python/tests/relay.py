"""The network between a node and a distant station."""

import queue
import socket
import threading
import time
from contextlib import suppress


def _start(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class Relay:
    """Passes connections to `address` on to the station, with a round trip in seconds."""

    def __init__(self, station, round_trip):
        host, _, port = station.rpartition(":")
        self._station, self._delay = ("127.0.0.1", int(port)), round_trip / 2
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"{host}:{self._listener.getsockname()[1]}"
        self._sockets, self._is_cut = [], False
        _start(self._accept)

    def cut(self):
        """Ends the connections, and refuses new ones until `restore`."""
        self._is_cut = True
        while self._sockets:
            with self._sockets.pop() as end, suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def restore(self):
        self._is_cut = False

    def close(self):
        self._sockets.append(self._listener)
        self.cut()

    def _accept(self):
        with suppress(OSError):
            while True:
                near, _ = self._listener.accept()
                if self._is_cut:
                    near.close()
                    continue
                far = socket.create_connection(self._station)
                self._sockets += near, far
                for source, sink in (near, far), (far, near):
                    chunks = queue.Queue()
                    _start(self._read, source, chunks)
                    _start(self._write, sink, chunks)

    def _read(self, source, chunks):
        with suppress(OSError):
            while chunk := source.recv(65536):
                chunks.put((time.monotonic() + self._delay, chunk))
        chunks.put(None)

    def _write(self, sink, chunks):
        with suppress(OSError):
            for due, chunk in iter(chunks.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(chunk)
            sink.shutdown(socket.SHUT_WR)
