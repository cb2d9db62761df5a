// Everything that this page does with tidings.

import { open } from "tidings";

import { SPAN_MS } from "./series.js";
import * as view from "./view.js";

/** @param {string} id */
async function invite(id) {
  const response = await fetch("invitation", { method: "POST", body: id });
  if (!response.ok) throw new Error(`the site has not admitted this page (${response.status})`);
  return response.text();
}

/**
 * The cards show the current value of each topic.
 * @param {import("tidings").Node} node
 */
async function followValues(node) {
  const state = await node.latest("demo/acme/**", { sources: "invited" });
  for await (const change of state) {
    if (change.kind === "set") view.showValue(change.fact);
    else if (change.kind === "removed") view.removeValue(change.topic);
    else if (change.kind === "loss") view.showNotice(change.notice);
    else view.showStatus(state);
  }
}

/**
 * The plots show every fact of the last minutes.
 * @param {import("tidings").Node} node
 */
async function followHistory(node) {
  const since = new Date(node.now().getTime() - SPAN_MS);
  for await (const item of await node.read("demo/acme/**", { sources: "invited", since })) {
    if (item.notice === undefined) view.plotFact(item);
    else view.showNotice(item);
  }
}

try {
  const node = await open(invite, { onLinks: view.showLinks });
  // The visitor's clock may be wrong.
  view.useClock(() => node.now());
  // The node keeps this view up to date. Without the wait, a refusal does not hide the values.
  view.usePresence(await node.presence("demo", { wait: false }));
  await Promise.all([followValues(node), followHistory(node)]);
} catch (error) {
  view.showFailure(String(error));
}
