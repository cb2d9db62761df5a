"""A station for your own tests."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from . import _native

if TYPE_CHECKING:
    from typing_extensions import Self

__all__ = ["Station"]


class Station:
    """An open station on a free port of this host. It runs on a thread of this process.

    It keeps the history of the realms in `keep`, in a temporary folder.

        with tidings.testing.Station(keep="demo") as station, tidings.open(station.address) as node:
            node.send("demo/hello", "hello")
    """

    def __init__(self, *, keep: str | Iterable[str] = ()) -> None:
        self._station = _native.Station([keep] if isinstance(keep, str) else list(keep))

    @property
    def address(self) -> str:
        """The address for `tidings.open`, and for the command's `--station`."""
        return self._station.address

    def close(self) -> None:
        """Stops the station, and removes its history."""
        self._station.close()

    def __enter__(self) -> "Self":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<Station {self.address}>"
