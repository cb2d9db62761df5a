/** Fetches a node's further invitations. `rust/renewal.rs` decides when, and what they change. */

import type { Engine } from "./engine.js";
import { messageOf, warn } from "./errors.js";
import type * as native from "./native.js";

/** `parse` turns a result of `invite` into a target. */
export function renew<T>(
  engine: Engine,
  invite: () => T | Promise<T>,
  parse: (answer: T) => native.Target,
): void {
  /** Only the last request counts. The module makes another only after its end or its timeout. */
  let requests = 0;
  let isFailing = false;

  async function request(number: number): Promise<void> {
    const counts = () => number === requests && engine.isRunning;
    let target: native.Target | undefined;
    try {
      // The program's function must not run within a turn.
      const answer = await Promise.resolve().then(invite);
      if (!counts()) return;
      target = parse(answer);
      engine.node.renew(target);
      isFailing = false;
    } catch (error) {
      if (!counts()) return;
      engine.node.renewalFailed();
      if (!isFailing) warn(`cannot renew the invitation, and will try again: ${messageOf(error)}`);
      isFailing = true;
    } finally {
      target?.free();
      engine.wake();
    }
  }

  engine.afterTurn.push(() => {
    if (engine.isRunning && engine.node.wantsInvitation()) void request(++requests);
  });
}
