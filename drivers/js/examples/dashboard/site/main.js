// Everything that this page does with tidings.

import { open } from "tidings";

import { SPAN_MS } from "./series.js";
import { showFact, showFailure, showLinks, showNotice, useClock } from "./view.js";

/** @param {string} id */
async function invite(id) {
  const response = await fetch("invitation", { method: "POST", body: id });
  if (!response.ok) throw new Error(`the site has not admitted this page (${response.status})`);
  return response.text();
}

try {
  const node = await open(invite, { onLinks: showLinks });
  // The visitor's clock may be wrong.
  useClock(() => node.now());
  const since = new Date(node.now().getTime() - SPAN_MS);

  // The topics that have been silent since before the plots begin.
  const last = await node.read("demo/acme/**", { sources: "invited", last: true, untilNow: true });
  for await (const item of last) {
    if (item.notice === undefined && item.publishedAt < since) showFact(item);
    else if (item.notice !== undefined && item.isLoss) showNotice(item);
  }

  for await (const item of await node.read("demo/acme/**", { sources: "invited", since })) {
    if (item.notice === undefined) showFact(item);
    else showNotice(item);
  }
} catch (error) {
  showFailure(String(error));
}
