/** The default store under Node. Each name is a path, and each file has the command's format. */

import type { Store } from "../store.js";
import { decodeText } from "../text.js";

/** The flag of `open` on macOS and the BSDs that takes the lock of `flock`. */
const O_EXLOCK = 0x20;

export function fileStore(process: NodeJS.Process): Store {
  const fs = process.getBuiltinModule("node:fs/promises");
  const path = process.getBuiltinModule("node:path");
  // A later `chdir` must not move a position.
  const start = process.cwd();

  /** Follows links, so that all names of a file share its lock, and a link is not replaced. */
  async function locate(name: string): Promise<string> {
    const file = path.resolve(start, name);
    const found = await unless("ENOENT", fs.realpath(file));
    return found ?? path.join(await fs.realpath(path.dirname(file)), path.basename(file));
  }

  async function sync(name: string, flags: string, text?: string): Promise<void> {
    const file = await fs.open(name, flags, 0o600);
    try {
      if (text !== undefined) await file.writeFile(text);
      await file.sync();
    } finally {
      await file.close();
    }
  }

  return {
    get: (name) => unless("ENOENT", fs.readFile(path.resolve(start, name)).then(decodeText)),
    async set(name, text) {
      const file = await locate(name);
      const draft = `${file}.new`;
      await fs.rm(draft, { force: true });
      await sync(draft, "wx", text);
      await fs.rename(draft, file);
      if (process.platform !== "win32") await sync(path.dirname(file), "r");
    },
    lock: async (name) => lock(process, await locate(name)),
  };
}

/** Node has no `flock`. These locks also end with their process, so none is left after a crash. */
async function lock(process: NodeJS.Process, file: string): Promise<(() => void) | undefined> {
  if (process.platform !== "linux" && process.platform !== "win32") {
    const fs = process.getBuiltinModule("node:fs/promises");
    const { O_CREAT, O_NONBLOCK, O_RDWR } = fs.constants;
    const flags = O_CREAT | O_RDWR | O_NONBLOCK | O_EXLOCK;
    const held = await unless("EAGAIN", fs.open(`${file}.lock`, flags, 0o600));
    return held && (() => void held.close());
  }
  const hash = process.getBuiltinModule("node:crypto").createHash("sha256").update(file);
  const prefix = process.platform === "linux" ? "\0" : "\\\\.\\pipe\\";
  const net = process.getBuiltinModule("node:net");
  const server = net.createServer((socket) => socket.destroy()).unref();
  const listening = new Promise<() => void>((resolve, reject) => {
    const address = { path: `${prefix}tidings-${hash.digest("hex")}`, exclusive: true };
    server.on("error", reject).listen(address, () => resolve(() => server.close()));
  });
  return unless("EADDRINUSE", listening);
}

/** Turns the error with this code into `undefined`. */
async function unless<T>(code: string, call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === code) return undefined;
    throw error;
  }
}
