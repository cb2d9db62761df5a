/** Signed publish/subscribe for browsers and Node. Start with {@link open}. */

export { TidingsError, type ErrorCode } from "./errors.js";
export { invite, type InviteOptions, segment } from "./invite.js";
export { Cbor, type Fact, type Notice, type Payload } from "./items.js";
export type { Change, Latest, LatestOptions } from "./latest.js";
export type { Accepted, CallOptions, CloseOptions, Node, SendOptions } from "./node.js";
export { open, type OpenOptions, type Target } from "./open.js";
export type { Member, Presence, PresenceChange } from "./presence.js";
export type { Reader, ReadOptions, Sources } from "./reader.js";
export type { Request, ServeOptions, Service } from "./service.js";
export type { Store } from "./store.js";
export type { Abortable, Link, WebSocketConstructor } from "./types.js";
export type { Status, ViewOptions } from "./view.js";
