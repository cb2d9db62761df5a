/**
 * The base of every class with private fields that a program gets. A proxy cannot reach those
 * fields, and Vue wraps an object in one unless it has a tag of its own.
 */
export abstract class Opaque {
  /** @internal */
  get [Symbol.toStringTag](): string {
    return "tidings";
  }
}
