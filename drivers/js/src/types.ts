/** The types that several calls share. */

export interface Abortable {
  /** Ends the call, which then rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** The state of the link to one station. */
export interface Link {
  /** The station's address. */
  readonly station: string;
  readonly state: "connecting" | "up" | "down";
  /** The code of the last failure, while the link is not up. */
  readonly reason?: string;
}

/** The browser's `WebSocket`, or one like it, such as that of the package `ws`. */
export type WebSocketConstructor = new (url: string, protocol: string) => object;
