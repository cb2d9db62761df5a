import { text } from "./arguments.js";
import type * as native from "./native.js";
import { type Status, View } from "./view.js";

/** One member of a realm, as the node's stations described it at one moment. */
export interface Member {
  /** The id of its key, as in a fact's `publisher`. */
  readonly id: string;
  /** The name under which it was invited. */
  readonly name: string | undefined;
  /** Whether the state is `online`. */
  readonly online: boolean;
  /** It is `unknown` if its station no longer answers, or has just restarted. */
  readonly state: "online" | "offline" | "unknown";
  /** When that state began, by the clock of `node.now()`. */
  readonly since: Date;
  /** Why it is offline: `not_seen`, `closed`, `lost`, `timed_out` or `dropped`. */
  readonly reason: string | undefined;
}

/** What has happened to a view of presence. A member is `removed` when its membership ends. */
export type PresenceChange =
  | { readonly kind: "set" | "removed"; readonly member: Member }
  | { readonly kind: "status"; readonly status: Status };

/** A {@link View} of the members of a realm, and of which of them are connected. */
export class Presence extends View<Member, PresenceChange> {
  /**
   * How many of the node's stations send no list, or `undefined` once the view is closed. A member
   * that shows as offline may be at one of them.
   */
  get missingStations(): number | undefined {
    return (this.openView as native.Presence | undefined)?.missingStations();
  }

  /** The member with this name or id. If several share a name, one that is online comes first. */
  get(nameOrId: string): Member | undefined {
    return this.find(text("the name or id", nameOrId));
  }

  /** @internal */
  protected index(members: Member[]): Map<string, Member | undefined> {
    const keys = members.flatMap(({ id, name }) => (name === undefined ? [id] : [id, name]));
    return new Map(keys.map((key) => [key, this.find(key)]));
  }
}
