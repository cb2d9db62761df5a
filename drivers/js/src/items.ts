/** What a reader yields. */

/** A value as it arrives. A map with an integer key is a `Map`, and any other is an object. */
export type Payload =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | Payload[]
  | Map<string | number | bigint, Payload>
  | { [key: string]: Payload };

/** An encoded payload. `send` and `submit` pass it on unchanged, and not as a byte string. */
export class Cbor extends Uint8Array {
  /** A part of a payload is no payload. */
  static get [Symbol.species](): Uint8ArrayConstructor {
    return Uint8Array;
  }
}

/** A publication whose signature and publisher were checked. */
export interface Fact<T = Payload> {
  readonly topic: string;
  readonly payload: T;
  /** The payload as it was signed. */
  readonly cbor: Cbor;
  /** The id of the node that signed it. */
  readonly publisher: string;
  /**
   * The name under which the publisher was invited, if the reader has `sources: "invited"`. Several
   * nodes may have had one name, so identify a node by {@link publisher}.
   */
  readonly name: string | undefined;
  /** The start of the publisher's sequence, in Unix microseconds. */
  readonly epoch: number | undefined;
  /** Its number within that epoch and this topic, from 1. */
  readonly seq: number;
  /** The time by the publisher's clock. */
  readonly publishedAt: Date;
  /** Whether it arrived after its number was skipped. */
  readonly late: boolean;
  /** Whether it had expired, and came from a station's history. */
  readonly historic: boolean;
  /** Whether it was encrypted for a group. */
  readonly sealed: boolean;
  /** Whether it was sent to one subscriber only. */
  readonly anycast: boolean;
  /** Only a {@link Notice} has this field. */
  readonly notice?: undefined;
}

/** What a reader has to say beside its facts. It has the fields of `tidings sub --json`. */
export interface Notice {
  /** The kind, as a code that `tidings explain` accepts. */
  readonly notice: string;
  /** Whether facts may be missing. */
  readonly isLoss: boolean;
  /** A sentence for people. */
  readonly text: string;
  readonly reason?: string;
  readonly from?: Date;
  readonly to?: Date;
  /** The end of a proof. One from the beginning has the Unix epoch as its `from`. */
  readonly until?: Date;
  readonly closed?: boolean;
  /** The publisher of a sequence or a proof. For `source_refused`, the one that is refused. */
  readonly publisher?: string;
  /** For `source_refused`, the publisher's name, if the source asks for another one. */
  readonly name?: string;
  readonly topic?: string;
  readonly epoch?: number;
  readonly seq?: number;
  readonly first?: number;
  readonly last?: number;
  readonly count?: number;
  /** The station's limit behind a refused subscription. */
  readonly limit?: number;
  readonly missed?: number;
  readonly notices?: number;
  readonly publishers?: number;
  /** How many facts the stations announced for replay. More may follow. */
  readonly recovered?: number;
  readonly greater?: boolean;
  readonly waitedMs?: number;
  readonly station?: string;
  readonly peer?: string;
  readonly sealKeyId?: string;
  readonly table?: string;
  readonly fill?: number;
}
