/** Loads the WebAssembly module, once for all nodes. */

import { ownModule } from "#module";

import { messageOf, TidingsError } from "./errors.js";
import { nodeProcess } from "./host.js";
import init from "./native.js";

/** A `WebAssembly.Module`, its bytes or its URL. Only the types of the DOM can name the first. */
export type WasmSource = object | string;

let loading: Promise<void> | undefined;

/** @internal */
export function load(source: WasmSource | undefined): Promise<void> {
  loading ??= instantiate(source).catch((error: unknown) => {
    loading = undefined;
    const next = "serve tidings.wasm beside the package's scripts, or pass the option `wasm`";
    const message = `cannot load the WebAssembly module (${messageOf(error)}); ${next}`;
    throw new TidingsError("internal", message, {}, error);
  });
  return loading;
}

async function instantiate(given: WasmSource | undefined): Promise<void> {
  const source = given ?? (await ownModule());
  const files = nodeProcess()?.getBuiltinModule("node:fs/promises");
  const isFile = files && source instanceof URL && source.protocol === "file:";
  await init({ module_or_path: isFile ? await files.readFile(source) : source });
}
