#!/usr/bin/env python3
"""Writes random scripts for the target `client`, in which a few numbers meet again and again.

Coverage does not reward a number that returns with another payload, seal or date, so libFuzzer
rarely builds such a script. Each script here draws its steps from small pools of its own.
`fuzz_targets/client.rs` and `src/steps` say what the bytes of a step mean.
"""

import argparse
from pathlib import Path
from random import Random

Steps = list[int]

# First bytes: lean settings, the defaults, and the defaults with views if the script is paced.
SETTINGS = bytes.fromhex("00  01 01  03")
# Second bytes: plain, guarded, guarded with answers, jobs, paced, and resending.
OPTIONS = bytes.fromhex("00 06 08 0b  10 18  40 43 46 48 48  50  60 61 66 68 68 6a  c0 d0")
COMMIT = [0xE4, 0, 0, 0]
RESTART = [0xF4, 0, 0, 0]


class Script:
    """The pools of one script, with a method for each kind of step."""

    def __init__(self, rng: Random) -> None:
        self.rng = rng
        self.settings = rng.choice(SETTINGS)
        self.options = rng.choice(OPTIONS)
        self.is_paced = self.options >> 4 == 6
        self.is_viewing = self.is_paced and self.settings == 3
        self.is_guarded = self.options >> 4 in (1, 4)
        self.numbers = rng.sample(range(8), rng.randint(1, 6))
        self.epochs = rng.sample(range(4), rng.choice([1, 1, 2, 3]))
        self.runs = rng.sample(range(8), rng.choice([1, 2, 5]))
        self.links = rng.choice([[2], [2], [0], [0, 2], [0, 1, 2]])
        self.seals = [rng.choice([0, 0, 0, 3, 6, rng.randrange(48)]) for _ in range(3)]
        self.ages = [rng.randrange(8) for _ in range(3)]
        self.waits = rng.sample(range(8), 3)
        # How often each bit of a publication is set: two for its topic, then another payload, a
        # forgery, the mesh, an anycast, and two for its publisher.
        usual = [0.1, 0.05, 0.2, 0.03, 0.1, 0.05, 0.1, 0.05]
        self.shares = [rng.choice([0, 0, 1, 3]) * share for share in usual]

    def byte(self, *usual: int) -> int:
        """One of these values, or any other."""
        return self.rng.choice([*usual, self.rng.randrange(256)])

    def bit(self, share: float) -> int:
        return int(self.rng.random() < share)

    def kind(self, first_link: int) -> int:
        return first_link + 16 * self.rng.choice(self.links)

    def event(self) -> Steps:
        rng = self.rng
        flags = sum(self.bit(share) << place for place, share in enumerate(self.shares))
        first = 64 * rng.choice(self.epochs)
        number = first + (rng.choice(self.numbers) - first) % 24
        if self.is_paced and self.bit(0.85):
            burst, age = rng.choice([0, 0, 1, 2]), rng.choice(self.ages) << 2
            return [self.kind(0x69), burst | age | self.byte(0, 0, 32, 128) & 224, flags, number]
        seal = 5 * rng.choice(self.seals) + rng.randrange(5)
        return [self.kind(rng.choice([9, 10, 10])), seal, flags, number]

    def burst(self) -> Steps:
        rng = self.rng
        topic, _, payload, _, _, anycast, publisher, _ = map(self.bit, self.shares)
        count = self.bit(0.4) << 6 | self.bit(0.2) << 7
        link = [64, 128, 0][rng.choice(self.links)]
        return [
            0xD4,
            rng.randrange(3) | topic << 3 | publisher << 5 | count,
            rng.choice(self.runs) | payload << 3 | anycast * 48 | link,
            rng.choice(self.numbers) | self.bit(0.2) << 3 | self.bit(0.03) << 7,
        ]

    def wait(self) -> Steps:
        return [2, self.rng.choice(self.waits), 0, 0]

    def tick(self) -> Steps:
        return [2, self.rng.randrange(4), 0, 0]

    def jump(self) -> Steps:
        return [2, self.rng.randrange(3), self.rng.choice([4, 5, 5, 6, 7]), 0]

    def subscribe(self) -> Steps:
        guard = self.byte(8, 8, 14, 6) if self.is_guarded else 0
        return [0xF9, guard, self.byte(0, 8, 16), self.byte()] + self.tick() * self.bit(0.7)

    def unsubscribe(self) -> Steps:
        return [0xFA, 1, self.rng.randrange(3), 0]

    def frame(self) -> Steps:
        """Any frame of a station but an event. Most of them accept a subscription."""
        kind = self.kind(self.rng.choice([11, 11, 11, 12, 13, 14]))
        if self.is_paced and self.bit(0.7):
            return [0x60 + kind, self.byte(), self.byte(0, 1), self.byte()]
        return [kind, self.rng.randrange(4), self.byte(0), self.byte()]

    def reconnect(self) -> Steps:
        kind = self.kind(3)
        end = [kind, self.rng.choice([0, 20, 99]), 0, 0]
        return end + self.tick() + [kind, 99, self.byte(0, 0), 0] + self.tick()

    def commit(self) -> Steps:
        return COMMIT

    def restart(self) -> Steps:
        return COMMIT * self.bit(0.5) + RESTART

    def slow_down(self) -> Steps:
        appetite = self.rng.choice([0, 0, 1, 3, 200])
        return [0x6F, appetite, self.rng.randrange(3), 0] if self.is_paced else []

    def answer(self) -> Steps:
        step = [0xFC, self.rng.randrange(3), self.byte(0, 0), self.byte(200)]
        return step if self.is_guarded else []

    def call(self) -> Steps:
        """The application publishes. In a guarded script, it may also join or leave a group."""
        if self.is_guarded:
            kind = self.rng.choice([0xFB, 0xFE, 0xFF])
            return [kind, self.byte(0), self.rng.randrange(3), self.byte()]
        return [0xFB, 2, self.byte(), self.byte()]

    def job(self) -> Steps:
        """A station offers a job, or answers one."""
        kind = self.kind(self.rng.choice([0x69, 0x69, 0x6E]))
        step = [kind, self.byte(0, 1), self.byte(0, 0), self.rng.choice(self.numbers)]
        return step if self.options == 0x50 else []

    def read(self) -> Steps:
        """A reader commits as `read` does, or saves that position before a restart."""
        save = self.bit(0.5)
        return [0xC4, save, self.byte(0), 0] + RESTART * save * self.bit(0.6)

    def restore(self) -> Steps:
        return [0x24, self.rng.choice(self.links), self.byte(0), self.byte()]

    def presence(self) -> Steps:
        return [0x34, self.byte(), self.byte(), self.byte()]

    def line(self) -> Steps:
        """The program makes several calls, withdraws one, or holds the line."""
        choice = self.rng.randrange(8)
        count = self.rng.choice([1, 3, 5]) if choice < 5 else 1
        return [0x44, choice, self.byte(0, 0, 1), self.byte(0, 0)] * count

    def caller(self) -> Steps:
        if self.bit(0.3):
            return [0x54, self.rng.randrange(3), self.byte(0), self.byte(0), *self.tick()]
        return [self.kind(0x64), self.byte(0), self.byte(0, 0, 1), self.byte(0)]

    def service(self) -> Steps:
        if self.bit(0.4):
            return [0x54, self.rng.choice([3, 3, 4, 5, 5, 7]), self.byte(0), self.byte()]
        return [self.kind(0x94), self.byte(0, 2, 10), self.byte(0, 1), self.byte(0)]

    def load(self) -> Steps:
        """A station accepts a view's subscription, sends last values and ends the replay."""
        link = self.kind(0x60)
        steps = [link + 11, 0, 0, self.byte(0, 0)]
        for _ in range(self.rng.randrange(3)):
            steps += [link + 9, 128, *self.event()[2:]]
        return [*steps, link + 12, 2, 0, 0]

    def draw(self) -> bytes:
        rng = self.rng
        # Each script leaves out about half of these, so that the others come close together.
        optional = [self.wait, self.tick, self.jump, self.subscribe, self.unsubscribe, self.frame]
        optional += [self.reconnect, self.commit, self.restart, self.slow_down, self.call]
        weights = {step: rng.choice([0, 0, 1, 2]) for step in optional}
        if self.settings != 0:
            weights |= {step: rng.choice([0, 0, 1]) for step in (self.read, self.restore)}
            weights[rng.choice([self.line, self.caller, self.service, self.presence])] = rng.choice(
                [0, 0, 20]
            )
        weights[self.job], weights[self.load] = 4 * (self.options == 0x50), 4 * self.is_viewing
        weights[self.event], weights[self.burst] = rng.choice([6, 12]), rng.choice([0, 0, 4])
        weights[self.answer] = 4 if self.options >> 4 == 1 else rng.randrange(2)
        script = [self.settings, self.options, *rng.choices([1, 7, 40, 200], k=self.options % 8)]
        script += self.subscribe() * self.bit(0.8 if self.is_paced else 0.4)
        length = rng.choice([6, 12, 25, 50])
        for step in rng.choices(list(weights), list(weights.values()), k=length):
            script += step()
        return bytes(script)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("count", type=int)
    parser.add_argument("seed")
    asked = parser.parse_args()
    asked.folder.mkdir(parents=True, exist_ok=True)
    rng = Random(asked.seed)
    for index in range(asked.count):
        (asked.folder / str(index)).write_bytes(Script(rng).draw())


if __name__ == "__main__":
    main()
