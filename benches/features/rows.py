"""What the comparison measures, and its targets."""

from dataclasses import dataclass

RUST, PYTHON, BLOCKING, JAVASCRIPT = "Rust", "Python", "Python, blocking", "JavaScript"
# The systems: this tree, an earlier commit, NATS, and NATS whose clients sign and verify.
TIDINGS, BASELINE, NATS, SIGNING = "tidings", "baseline", "nats", "signing"
KIB = 1024


@dataclass(frozen=True)
class Work:
    """`count` messages of `size` bytes, or with `nested`, values of `size` records."""

    name: str
    # The role of the sending client, if there is one, and that of the others.
    sender: str | None
    receiver: str
    count: int
    size: int = 256
    nested: bool = False
    receivers: int = 1
    # The role with which the Rust client stores the messages, before the measurement.
    filler: str | None = None
    # Whether the Rust client sends, so that only the receivers use the row's language.
    rust_sends: bool = False
    # The calls that are pending together.
    calls: int = 1
    # The subscriptions on which the reader waits in vain meanwhile.
    idle: int = 0
    # Otherwise the station admits everybody, and neither system encrypts.
    private: bool = True
    # Whether the Rust row also runs beside NATS whose clients sign.
    signed: bool = False
    languages: tuple[str, ...] = (RUST, PYTHON, JAVASCRIPT)

    @property
    def awaits_each(self) -> bool:
        """Whether each fact is stored before the next is sent, so that each has its own sync."""
        return "send" in (self.sender, self.filler)

    @property
    def at_once(self) -> int:
        """The most requests without an answer. In a stream, tidings sets its own limit."""
        if self.sender == "call":
            return self.calls
        if self.awaits_each:
            return 1
        return min(1000, 8 * KIB * KIB // self.size)


_BOTH_PYTHONS = (PYTHON, BLOCKING)
WORKS = [
    Work("send, 16 B", "send", "read", 1500, 16, signed=True),
    Work("send, 47 KiB", "send", "read", 400, 47 * KIB),
    Work("send to 50 readers", "send", "read", 200, receivers=50, signed=True, languages=(RUST,)),
    Work("submit, 16 B", "submit", "read", 30_000, 16),
    Work("submit, 256 B", "submit", "read", 30_000, signed=True),
    Work("submit, only 70 facts", "submit", "read", 70),
    Work("submit, 5,300 B", "submit", "read", 6000, 5300),
    Work("submit, 64 KiB", "submit", "read", 800, 64 * KIB),
    Work("submit, 900 KiB", "submit", "read", 60, 900 * KIB),
    Work("submit, nested", "submit", "read", 4000, 23, nested=True),
    Work("read, 700 B", "submit", "read", 30_000, 700, rust_sends=True),
    Work("read beside 200 idle readers", "send", "read", 1000, idle=200, languages=(PYTHON,)),
    Work("replay", None, "replay", 40_000, filler="submit", signed=True),
    Work("replay, 210 KiB", None, "replay", 200, 210 * KIB, filler="submit"),
    Work("replay of facts sent singly", None, "replay", 3000, filler="send", signed=True),
    Work("view of 10,000 topics", None, "view", 10_000, 40, filler="set"),
    Work("view of 100,000 topics", None, "view", 100_000, 40, filler="set"),
    Work("calls, one at a time", "call", "serve", 1500, 100, signed=True),
    Work("calls, 50 at once", "call", "serve", 10_000, 100, calls=50, signed=True),
    Work("calls, 37 KiB", "call", "serve", 500, 37 * KIB, calls=7),
    Work("jobs", "assign", "work", 3000),
    Work("outbox", "outbox", "read", 15_000, languages=(RUST, PYTHON)),
    Work("open, send and close", "open", "read", 60),
    Work("send, open realm", "send", "read", 2000, private=False, languages=_BOTH_PYTHONS),
    Work("submit, open realm", "submit", "read", 40_000, private=False, languages=_BOTH_PYTHONS),
]

# The most CPU as a multiple of that of NATS, for all processes of a row or for one part.
TARGETS = [
    ("Rust: jobs", "all", 2),
    ("Python: jobs", "all", 2),
    ("JavaScript: jobs", "all", 2),
    ("Rust: calls, 50 at once", "all", 4),
    ("Python: calls, 50 at once", "all", 3),
    ("JavaScript: calls, 50 at once", "all", 7),
    ("JavaScript: submit, 64 KiB", "all", 5),
    ("JavaScript: view of 100,000 topics", "all", 2.5),
    ("Python: submit, 900 KiB", "all", 1.8),
    ("Python: send, open realm", "sender", 0.7),
    ("Python: submit, open realm", "sender", 0.3),
    ("Python: submit, open realm", "receivers", 1),
    ("Python, blocking: send, open realm", "sender", 0.7),
    ("Python, blocking: submit, open realm", "sender", 0.3),
    ("Python, blocking: submit, open realm", "receivers", 0.6),
]
# The same, as a multiple of the CPU of NATS whose clients sign.
SIGNING_TARGETS = [
    ("Rust: submit, 256 B", "all", 0.3),
    ("Rust: send, 16 B", "all", 1.3),
    ("Rust: replay of facts sent singly", "all", 1.3),
]
# The most CPU of the first row as a multiple of the second's.
GROWTH = [("JavaScript: view of 100,000 topics", "JavaScript: view of 10,000 topics", 13)]

ROWS = {f"{language}: {it.name}": (language, it) for it in WORKS for language in it.languages}
