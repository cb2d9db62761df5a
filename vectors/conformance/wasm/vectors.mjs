// Usage: node vectors.mjs MODULE.wasm
import { readFile } from "node:fs/promises";

const host = {
  print_line(address, length) {
    console.log(Buffer.from(instance.exports.memory.buffer, address, length).toString());
  },
};
const { instance } = await WebAssembly.instantiate(await readFile(process.argv[2]), { host });
process.exitCode = instance.exports.run_vectors() ? 0 : 1;
