/** Loads the WebAssembly module, once for all nodes. */

import { messageOf, TidingsError } from "./errors.js";
import { nodeProcess } from "./host.js";
import init from "./native.js";

/** The module, its bytes or its URL. */
export type WasmSource = WebAssembly.Module | BufferSource | URL | string;

let loading: Promise<void> | undefined;

/** @internal */
export function load(source: WasmSource | undefined): Promise<void> {
  // Bundlers recognise this expression, and copy the file.
  loading ??= instantiate(source ?? new URL("./tidings.wasm", import.meta.url)).catch(
    (error: unknown) => {
      loading = undefined;
      const next = "serve tidings.wasm beside the package's scripts, or pass the option `wasm`";
      const message = `cannot load the WebAssembly module (${messageOf(error)}); ${next}`;
      throw new TidingsError("internal", message, {}, error);
    },
  );
  return loading;
}

async function instantiate(source: WasmSource): Promise<void> {
  const files = nodeProcess()?.getBuiltinModule("node:fs/promises");
  const isFile = files && source instanceof URL && source.protocol === "file:";
  await init({ module_or_path: isFile ? await files.readFile(source) : source });
}
