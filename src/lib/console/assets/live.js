// Polls the page's own URL and patches its [data-live] region in place, so that focus, selection and scrolling survive.
// Also polls the layout's notice about an outage, on every page.

import { find, messageOf, parse, request, setText, urlOf } from "./dom.js";

/** How long a button ignores clicks after it has got another action, because they were meant for the old one. */
const SETTLE_MS = 1000;
/** A page is marked as old once its update has taken this long. */
const OVERDUE_MS = 5000;
/** The attributes that scripts or the user own. */
const OWN_ATTRIBUTES = ["aria-busy", "aria-disabled", "open"];

let updatedAt = new Date();
let timer = 0;
let pending = new AbortController();
let intervalMs = Number(find("#main").dataset.refreshMs);

/** @param {Node} node */
function keyOf(node) {
  return `${node.nodeName}#${node instanceof Element ? node.id : ""}`;
}

/**
 * Makes `current` equal to `next`. Selected text keeps its value until it is deselected.
 * @param {Node} current
 * @param {Node} next
 */
function patch(current, next) {
  if (current.isEqualNode(next)) return;
  if (!(current instanceof Element && next instanceof Element)) {
    const selection = getSelection();
    if (!selection || selection.isCollapsed || !selection.containsNode(current, true)) current.nodeValue = next.nodeValue;
    return;
  }
  if (current.getAttribute("formaction") !== next.getAttribute("formaction")) {
    current.ariaDisabled = "true";
    setTimeout(() => (current.ariaDisabled = null), SETTLE_MS);
  }
  for (const name of current.getAttributeNames()) {
    if (!next.hasAttribute(name) && !OWN_ATTRIBUTES.includes(name)) current.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (current.getAttribute(name) !== value) current.setAttribute(name, value);
  }
  // Nodes are inserted and removed but never moved, because a move loses focus.
  const old = [...current.childNodes];
  for (const child of [...next.childNodes]) {
    const index = old.findIndex((node, at) => (at === 0 || child instanceof Element) && keyOf(node) === keyOf(child));
    if (index < 0) {
      current.insertBefore(child, old[0] ?? null);
    } else {
      patch(old[index], child);
      old.splice(0, index + 1).slice(0, index).forEach((node) => node.remove());
    }
  }
  old.forEach((node) => node.remove());
}

function schedule() {
  const region = document.querySelector("[data-live], [data-retry]");
  if (region) timer = setTimeout(refresh, Number(region.getAttribute("data-live")) || intervalMs);
}

/** @param {string} cause */
function markStale(cause) {
  setText("#stale", `Showing the last known state, from ${updatedAt.toISOString().slice(11, 19)} UTC, and retrying.\n${cause}`);
}

/** Updates the page now. An error page reloads once its URL works again. */
export async function refresh() {
  clearTimeout(timer);
  pending.abort();
  if (document.hidden) return schedule();
  pending = new AbortController();
  const { signal } = pending;
  const region = document.querySelector("[data-live]");
  const isMarked = () => find("#stale").hasChildNodes();
  const overdue = setTimeout(() => region && !isMarked() && markStale("Waiting for the brokers."), OVERDUE_MS);
  try {
    const next = parse(await (await request(location.href, { signal })).text());
    if (!region) return location.reload();
    patch(region, find("[data-live]", next));
    for (const selector of ["#command", ".target"]) patch(find(selector), find(selector, next));
    // Without a node in its URL, the Brokers page shows the first one that is up.
    if (document.querySelector(".tabs")) patch(find(".tabs"), find(".tabs", next));
    updatedAt = new Date();
    intervalMs = Number(find("#main", next).dataset.refreshMs);
    setText("#stale", "");
  } catch (error) {
    if (signal.aborted) return;
    if (region) markStale(messageOf(error));
    else setText("#error", messageOf(error));
  } finally {
    clearTimeout(overdue);
  }
  schedule();
}

async function watchOutage() {
  // A request that fails says nothing about the brokers.
  const html = document.hidden ? "" : await request(urlOf("/outage")).then((response) => response.text()).catch(() => "");
  const next = parse(html).querySelector("#outdated");
  if (next) patch(find("#outdated"), next);
  setTimeout(watchOutage, intervalMs);
}

schedule();
watchOutage();
