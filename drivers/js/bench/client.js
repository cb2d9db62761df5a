// One process of the comparison. It prints the CPU time of all its threads for each message.
// Usage: node client.js CLIENT ROLE ADDRESS COUNT

import { nats, tidings } from "./clients.js";

const [client, role, address = "", count] = process.argv.slice(2);
let began = process.cpuUsage();
const run = client === "nats" ? nats : tidings;
await run(/** @type {import("./clients.js").Role} */ (role), address, Number(count), () => {
  console.log("ready");
  began = process.cpuUsage();
});
const { user, system } = process.cpuUsage(began);
console.log(`micros ${(user + system) / Number(count)} each`);
process.exit();
