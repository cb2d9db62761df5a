// The page's elements. Others choose the topics, payloads and names, so those go only into
// textContent.

import { Series, SPAN_MS } from "./series.js";

const MAX_TOPICS = 48;
const MAX_PUBLISHERS = 48;
const MAX_NOTICES = 50;
const MAX_TEXT = 80;
const COLOURS = 6;
const LINK_TEXTS = { up: "Link up", connecting: "Connecting", down: "Link down" };

/** @type {Map<string, {card: HTMLElement, publisher: string}>} */
const topics = new Map();
/** @type {Map<string, Series>} */
const plots = new Map();
/** @type {Map<string, {row: HTMLTableRowElement, count: number}>} */
const publishers = new Map();
/** The times in which facts may be missing. @type {[number, number][]} */
let gaps = [];
let losses = 0;
let now = () => new Date();
/** @type {import("tidings").Presence | undefined} */
let members;

/** @param {() => Date} source */
export function useClock(source) {
  now = source;
}

/** @param {import("tidings").Presence} source */
export function usePresence(source) {
  members = source;
}

/** @param {import("tidings").Link[]} links */
export function showLinks(links) {
  const link = links.find(({ state }) => state === "up") ?? links[0];
  if (!link) return;
  const badge = find("#link");
  badge.dataset.state = link.state;
  badge.textContent = LINK_TEXTS[link.state] + (link.reason ? `: ${link.reason}` : "");
}

/** @param {import("tidings").Latest} state */
export function showStatus({ status, reason }) {
  find("#stale").hidden = status === "live";
  find("#stale").textContent = `These values may be out of date: ${reason ?? status}`;
}

/** @param {import("tidings").Fact} fact */
export function plotFact(fact) {
  const publisher = listPublisher(fact);
  if (publisher) find("td:nth-child(2)", publisher.row).textContent = String(++publisher.count);
  const { value } = reading(fact.payload);
  if (typeof value !== "number") return;
  // A topic's history can arrive before its card exists.
  const hasRoom = topics.has(fact.topic) || plots.size < MAX_TOPICS;
  if (!plots.has(fact.topic) && hasRoom) plots.set(fact.topic, new Series());
  plots.get(fact.topic)?.add(fact.publishedAt.getTime(), value);
}

/** @param {string} name */
export function removeValue(name) {
  topics.get(name)?.card.remove();
  topics.delete(name);
  plots.delete(name);
}

/** @param {import("tidings").Fact} fact */
export function showValue(fact) {
  const topic = topics.get(fact.topic) ?? addTopic(fact.topic);
  if (!topic) return;
  const { value, unit } = reading(fact.payload);
  topic.publisher = fact.publisher;
  topic.card.dataset.colour = listPublisher(fact)?.row.dataset.colour ?? "";
  find("output", topic.card).textContent = String(value).slice(0, MAX_TEXT);
  find(".unit", topic.card).textContent = unit.slice(0, MAX_TEXT);
  const seal = fact.sealed ? "sealed" : "not sealed";
  find(".source", topic.card).textContent = `${who(fact)} · ${seal} · #${fact.seq}`;
}

/**
 * Several nodes may have had one name, so the id always follows it. The isolate keeps a name in a
 * right-to-left script from reordering the id.
 * @param {import("tidings").Fact} fact
 */
function who({ name, publisher }) {
  const id = publisher.slice(0, 8);
  return name === undefined ? id : `\u2068${name}\u2069 (${id})`;
}

/** @param {import("tidings").Notice} notice */
export function showNotice(notice) {
  const item = document.createElement("li");
  item.classList.toggle("loss", notice.isLoss);
  item.append(element("time", clock(now())), element("b", notice.notice));
  item.append(element("span", describe(notice)));
  find("#notices").prepend(item);
  find("#notices").children[MAX_NOTICES]?.remove();
  if (!notice.isLoss) return;
  losses += 1;
  find("#losses").dataset.state = "down";
  find("#losses").textContent = `${losses} possible ${losses === 1 ? "loss" : "losses"}`;
  const to = notice.to?.getTime() ?? now().getTime();
  gaps.push([notice.from?.getTime() ?? to - 500, to]);
}

/**
 * The notice's text without its kind, and with times of day.
 * @param {import("tidings").Notice} notice
 */
function describe({ notice, text, from, to }) {
  const what = text.replace(`${notice}: `, "").replace(/; (at|from|until) [^;]*Z$/, "");
  if (!from) return what;
  return to ? `${what}, from ${clock(from)} to ${clock(to)}` : `${what}, since ${clock(from)}`;
}

/** @param {string} text */
export function showFailure(text) {
  find("#failure").textContent = text;
  find("#failure").hidden = false;
}

/**
 * A sample reading has a value and a unit. Any other payload is shown as it is.
 * @param {import("tidings").Payload} payload
 * @returns {{value: number | string, unit: string}}
 */
function reading(payload) {
  const { value, unit } = /** @type {{value?: unknown, unit?: unknown}} */ (payload ?? {});
  if (typeof value === "number") return { value, unit: typeof unit === "string" ? unit : "" };
  if (typeof payload === "number" || typeof payload === "string")
    return { value: payload, unit: "" };
  /** @type {(key: string, part: unknown) => unknown} */
  const plain = (_, part) =>
    typeof part === "bigint" ? String(part) : part instanceof Map ? [...part] : part;
  return { value: JSON.stringify(payload, plain), unit: "" };
}

/** @param {string} name */
function addTopic(name) {
  if (topics.size >= MAX_TOPICS) return showFailure(`Only ${MAX_TOPICS} topics are shown.`);
  const template = /** @type {HTMLTemplateElement} */ (find("#topic"));
  const card = /** @type {HTMLElement} */ (find("article", template.content).cloneNode(true));
  find("h2", card).textContent = name.replace("demo/acme/", "");
  const topic = { card, publisher: "" };
  topics.set(name, topic);
  const sorted = [...topics].sort(([one], [other]) => one.localeCompare(other));
  find("#topics").replaceChildren(...sorted.map(([, { card }]) => card));
  return topic;
}

/**
 * Returns the publisher's entry in the table, unless the table is full.
 * @param {import("tidings").Fact} fact
 */
function listPublisher(fact) {
  const { publisher } = fact;
  let known = publishers.get(publisher);
  if (!known && publishers.size >= MAX_PUBLISHERS) {
    showFailure(`Only ${MAX_PUBLISHERS} publishers are listed.`);
    return undefined;
  }
  if (!known) {
    known = { row: document.createElement("tr"), count: 0 };
    known.row.append(...[who(fact), "0", ""].map((text) => element("td", text)));
    known.row.title = publisher;
    known.row.dataset.colour = String(publishers.size % COLOURS);
    publishers.set(publisher, known);
    find("#publishers").append(known.row);
  }
  return known;
}

function draw() {
  const end = now().getTime();
  gaps = gaps.filter(([, to]) => to > end - SPAN_MS).slice(-MAX_NOTICES);
  const obstacle = members?.status === "refused" ? members.reason : undefined;
  setText(find("#no-presence"), obstacle ? `Presence is not shown: ${obstacle}` : "");
  for (const [id, { row }] of publishers) {
    const { state, details, isAbsent } = presenceOf(id);
    row.classList.toggle("absent", isAbsent);
    setText(find("td:last-child", row), state + details);
  }
  for (const [name, { card, publisher }] of topics) {
    const { state, isAbsent } = presenceOf(publisher);
    card.classList.toggle("absent", isAbsent);
    setText(find(".presence", card), isAbsent ? state : "");
    const plot = (plots.get(name) ?? new Series()).plot(end, gaps);
    find(".line", card).setAttribute("d", plot.line);
    find(".gaps", card).setAttribute("d", plot.gaps);
    find(".range", card).textContent = plot.range;
  }
}
setInterval(draw, 200);

/**
 * Looks a publisher up by its id, because its name may have passed to another device.
 * @param {string} id
 */
function presenceOf(id) {
  if (members?.status !== "live") return { state: "unknown", details: "", isAbsent: false };
  const member = members.get(id);
  if (!member) return { state: "not a member", details: "", isAbsent: true };
  const { state, since, reason } = member;
  const details = reason ? ` (${reason}, ${ago(now().getTime() - since.getTime())})` : "";
  return { state, details, isAbsent: state === "offline" };
}

/**
 * Leaves an equal text alone, so that a screen reader does not repeat it.
 * @param {HTMLElement} target
 * @param {string} text
 */
function setText(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

/**
 * @param {string} selector
 * @param {ParentNode} parent
 */
function find(selector, parent = document) {
  return /** @type {HTMLElement} */ (parent.querySelector(selector));
}

/**
 * @param {string} tag
 * @param {string} text
 */
function element(tag, text) {
  return Object.assign(document.createElement(tag), { textContent: text });
}

/** @param {number} millis */
function ago(millis) {
  const [seconds, minutes] = [Math.floor(millis / 1000), Math.floor(millis / 60_000)];
  if (seconds < 120) return `${seconds} s ago`;
  return minutes < 120 ? `${minutes} min ago` : `${Math.floor(minutes / 60)} h ago`;
}

/** @param {Date} time */
function clock(time) {
  return time.toLocaleTimeString("en-GB");
}
