// Everything that this page does with tidings.

import { open } from "tidings";

import { showFact, showFailure, showLinks, showNotice } from "./view.js";

/** @param {string} id */
async function invite(id) {
  const response = await fetch("invitation", { method: "POST", body: id });
  if (!response.ok) throw new Error(`the site has not admitted this page (${response.status})`);
  return response.text();
}

try {
  const node = await open(invite, { onLinks: showLinks });
  for await (const item of await node.read("demo/acme/**", { sources: "invited", last: true })) {
    if (item.notice === undefined) showFact(item);
    else showNotice(item);
  }
} catch (error) {
  showFailure(String(error));
}
