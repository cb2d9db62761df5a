// Two members that publish made-up readings.

import { open } from "tidings";

const INTERVAL_MS = 500;

/** For each member, its sensors: a name, a unit, the usual value and how far it strays. */
const MEMBERS = /** @type {const} */ ({
  greenhouse: [
    ["temperature", "°C", 22, 2.5],
    ["humidity", "%", 64, 8],
    ["light", "klx", 31, 9],
  ],
  pump: [
    ["pressure", "bar", 3.2, 0.6],
    ["flow", "l/min", 48, 12],
    ["power", "kW", 1.6, 0.4],
  ],
});

/** @param {(name: string) => Promise<string>} invite */
export async function publishReadings(invite) {
  for (const [member, sensors] of Object.entries(MEMBERS)) {
    const node = await open(await invite(member));
    for (const [name, unit, usual, stray] of sensors) {
      const [period, phase] = [3000 + 5000 * Math.random(), 7 * Math.random()];
      let drift = 0;
      const publish = () => {
        drift = 0.85 * drift + 0.2 * (Math.random() - 0.5);
        const wave = 0.7 * Math.sin(Date.now() / period + phase);
        const value = Number((usual + stray * (wave + drift)).toPrecision(4));
        return node.send(`demo/acme/${member}/${name}`, { value, unit });
      };
      await publish();
      setInterval(() => void publish().catch(console.error), INTERVAL_MS);
    }
  }
}
