/** The socket to each station. It moves bytes, and the module has everything else. */

import { invalid, messageOf, warn } from "./errors.js";
import { nodeProcess } from "./host.js";
import { maxWebSocketWrite } from "./native.js";
import type { WebSocketConstructor } from "./types.js";

const SUBPROTOCOL = "tidings.1";
/** How long a closed TCP socket may take to send its last bytes. */
const LINGER_MS = 1000;
const TCP_FAILURES: Partial<Record<string, string>> = {
  EAI_AGAIN: "unknown_host",
  ECONNREFUSED: "connection_refused",
  EHOSTUNREACH: "unreachable",
  ENETUNREACH: "unreachable",
  ENOTFOUND: "unknown_host",
};

/** Something that has happened on a socket. */
export type SocketEvent =
  { kind: "opened" } | { kind: "received"; bytes: Uint8Array } | { kind: "ended"; reason: string };

type Report = (event: SocketEvent) => void;

interface Socket {
  /** `bytes` is valid only during the call. */
  write(bytes: Uint8Array): void;
  backlog(): number;
  /** A WebSocket cannot pause, so the module ends its link if too much arrives during a pause. */
  allowReading?(isAllowed: boolean): void;
  close(): void;
}

/** The module calls these methods. None of them throws, or reports an event before it returns. */
export class Sockets {
  readonly #dials: ((report: Report) => Socket | undefined)[];
  readonly #sockets: (Socket | undefined)[] = [];
  readonly #report: (station: number, event: SocketEvent) => void;

  /** Fails if this host cannot open one of the URLs. */
  constructor(
    urls: string[],
    WebSocket: WebSocketConstructor | undefined,
    report: (station: number, event: SocketEvent) => void,
  ) {
    this.#dials = urls.map((url) =>
      url.startsWith("tcp:") ? tcp(url) : webSocket(url, WebSocket),
    );
    this.#report = report;
  }

  dial(station: number): void {
    let hasOpened = false;
    const socket = this.#dials[station]?.((event) => {
      if (this.#sockets[station] !== socket) return;
      if (event.kind === "opened") hasOpened = true;
      if (event.kind === "ended") this.hangUp(station);
      // The other reasons explain why a socket has not opened.
      const isBroken = event.kind === "ended" && hasOpened;
      this.#report(station, isBroken ? { kind: "ended", reason: "io" } : event);
    });
    this.#sockets[station] = socket;
  }

  write(station: number, bytes: Uint8Array): void {
    this.#sockets[station]?.write(bytes);
  }

  backlog(station: number): number {
    return this.#sockets[station]?.backlog() ?? 0;
  }

  get hasBacklog(): boolean {
    return this.#sockets.some((socket) => socket?.backlog());
  }

  allowReading(station: number, isAllowed: boolean): void {
    this.#sockets[station]?.allowReading?.(isAllowed);
  }

  hangUp(station: number): void {
    const socket = this.#sockets[station];
    this.#sockets[station] = undefined;
    socket?.close();
  }

  hangUpAll(): void {
    for (const station of this.#dials.keys()) this.hangUp(station);
  }
}

function webSocket(url: string, given: WebSocketConstructor | undefined) {
  const Constructor = (given ?? globalThis.WebSocket) as typeof WebSocket | undefined;
  if (typeof Constructor !== "function") {
    throw invalid("this host has no WebSocket; pass that of the package ws as option `WebSocket`");
  }
  let hasWarned = false;
  return (report: Report): Socket | undefined => {
    const end = () => report({ kind: "ended", reason: "websocket_failed" });
    let socket: WebSocket;
    try {
      socket = new Constructor(url, SUBPROTOCOL);
    } catch (error) {
      // A browser refuses ws:// from an HTTPS page in this way.
      if (!hasWarned) warn(`cannot open ${url}: ${messageOf(error)}`);
      hasWarned = true;
      queueMicrotask(end);
      return undefined;
    }
    socket.binaryType = "arraybuffer";
    socket.onopen = () => report({ kind: "opened" });
    socket.onerror = socket.onclose = end;
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer | string>) => {
      if (typeof data === "string") end();
      else report({ kind: "received", bytes: new Uint8Array(data) });
    };
    return {
      write(bytes) {
        // `send` might call the node, whose memory could then grow and invalidate `bytes`.
        const [parts, most] = [[] as Uint8Array<ArrayBuffer>[], maxWebSocketWrite()];
        for (let at = 0; at < bytes.length; at += most) parts.push(bytes.slice(at, at + most));
        for (const part of parts) if (socket.readyState === socket.OPEN) socket.send(part);
      },
      backlog: () => socket.bufferedAmount,
      close: () => socket.close(),
    };
  };
}

function tcp(url: string) {
  const net = nodeProcess()?.getBuiltinModule("node:net");
  if (!net) {
    throw invalid("a browser opens only ws:// and wss://; start the station with --websocket");
  }
  const colon = url.lastIndexOf(":");
  const host = url.slice("tcp://".length, colon).replace(/^\[|\]$/g, "");
  const port = Number(url.slice(colon + 1));
  return (report: Report): Socket => {
    const socket = net.connect({ host, port, noDelay: true });
    let reason = "io";
    socket.on("connect", () => report({ kind: "opened" }));
    socket.on("data", (bytes) => report({ kind: "received", bytes }));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      reason = TCP_FAILURES[code ?? ""] ?? reason;
    });
    socket.on("close", () => report({ kind: "ended", reason }));
    return {
      write: (bytes) => void socket.write(bytes.slice()),
      backlog: () => socket.writableLength,
      allowReading: (isAllowed) => void (isAllowed ? socket.resume() : socket.pause()),
      close() {
        if (socket.connecting) return void socket.destroy();
        // A paused socket would not notice that the station has closed its side.
        socket.resume().end();
        setTimeout(() => socket.destroy(), LINGER_MS).unref();
      },
    };
  };
}
