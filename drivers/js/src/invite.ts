/** Passes for pages that read. A site's backend signs them. */

import { checkOptions, isDate, millis, text } from "./arguments.js";
import { invalid } from "./errors.js";
import { load, type WasmSource } from "./load.js";
import * as native from "./native.js";
import { type Target, targetText } from "./open.js";

export interface InviteOptions {
  /** 1 to 16 filters within those of the inviter. Pass a user's text through {@link segment}. */
  read: readonly string[];
  /** What your site calls the holder: any text of up to 256 bytes. */
  name?: string | undefined;
  /** The holder gets no history from before this time. */
  since?: Date | undefined;
  /** How long the pass lasts, in milliseconds. Default: 15 minutes. At most 24 hours. */
  life?: number | undefined;
  /** As for `open`. */
  wasm?: WasmSource | undefined;
}

/**
 * Returns an invitation with which the node `id` can read, and do nothing else.
 *
 * `site` is the output of `tidings invite --inviter FILTER --json`. It has a secret key, so it must
 * never reach a page. The call needs no link and stores nothing.
 */
export async function invite(site: Target, id: string, options: InviteOptions): Promise<string> {
  checkOptions(options, ["read", "name", "since", "life", "wasm"]);
  const { name, since } = options;
  const read: unknown = options.read;
  if (!Array.isArray(read)) throw invalid("read must be an array of filters");
  if (since !== undefined && !(isDate(since) && since.getTime() >= 0)) {
    throw invalid("since must be a valid Date, from 1970 on");
  }
  const checked = [
    targetText(site),
    text("id", id),
    Array.from(read, (filter) => text("a filter of read", filter)),
    name === undefined ? name : text("name", name),
    since?.getTime(),
    millis("life", options.life),
  ] as const;
  await load(options.wasm);
  return native.invite(...checked);
}

/**
 * Turns any text into one topic segment without wildcards. Different texts give different segments,
 * so publishers must use it for the topic too.
 */
export function segment(value: string): string {
  // The rule is that of WIRE.md 16.5. This call cannot wait for the module.
  const escape = (char: string) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`;
  const encoded = encodeURIComponent(text("the argument of segment", value));
  return encoded.replace(/^_|[!'()*~]/g, escape).replaceAll("%40", "@") || "%";
}
