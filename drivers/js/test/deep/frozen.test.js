import { it } from "node:test";

import { story } from "../support/story.js";

it("a page loses nothing in three minutes frozen, with the default keepalive", (t) =>
  story(t, 180_000));
