// Realms that have a past.

import { existsSync } from "node:fs";
import { machine } from "node:os";

import { range } from "./processes.js";
import { opened, realm } from "./stations.js";

const DAY = 86_400_000;
const DAYS = 30;

/** The environment of a process whose wall clock is behind. */
function daysAgo(days) {
  const library = `/usr/lib/${machine()}-linux-gnu/faketime/libfaketimeMT.so.1`;
  if (!existsSync(library)) throw new Error("libfaketime is missing: apt-get install faketime");
  const clock = { FAKETIME: `-${days}d`, FAKETIME_DONT_FAKE_MONOTONIC: "1" };
  return { ...process.env, LD_PRELOAD: library, ...clock };
}

/** Member `nP` sets `demo/acme/nP/V` to `[P, V]`, `P % 30 + 1` days ago. */
export async function monthOfValues(t, publishers, valuesEach, flags) {
  const team = await realm(t, { flags, env: daysAgo(DAYS) });
  const { now } = Date;
  for (let age = DAYS; age > 0; age--) {
    const setValues = async (number) => {
      const node = await opened(t, await team.invite(`n${number}`));
      for (const value of range(valuesEach)) {
        await node.send(`demo/acme/n${number}/${value}`, [number, value]);
      }
      await node.close();
    };
    const today = range(publishers).filter((number) => number % DAYS === age - 1);
    Date.now = () => now() - age * DAY;
    await Promise.all(today.map(setValues)).finally(() => (Date.now = now));
    await team.restart(daysAgo(age - 1));
  }
  return team;
}
