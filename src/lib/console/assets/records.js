// Fills the record list from the scan stream. Closing the stream ends the scan on the server.

import { find, messageOf, paragraph, parse, request, setText, urlOf } from "./dom.js";

/**
 * One line of the stream. If `error` is set, only `retry` is too. The last line of a search has only the three fields of its total.
 * @typedef {object} ScanEvent
 * @property {string} rows HTML of the next rows, and of the gaps that follow them
 * @property {number} scanned offsets read so far
 * @property {number} total offsets in the range
 * @property {Record<string, string> | null} next the parameters that continue the list or the tail, if anything is left
 * @property {Record<string, string> | null} window the parameters that select exactly the offsets of this list
 * @property {string[]} warnings
 * @property {boolean} done whether this page has ended; in a live tail, a newer page follows
 * @property {boolean} full whether the page ended because it has enough rows
 * @property {number} [later_matches] matches that were counted after this page
 * @property {boolean} [is_counted] whether the count reached the end of the range
 * @property {boolean} [is_exact] whether it also examined every record
 * @property {string} [error]
 * @property {boolean} [retry] whether the error is temporary
 */

const TAIL_ROWS_MAX = 300;
const RETRY_MS = 2000;
/** A live tail sends an event more often than this, even if no record arrives. */
const SILENCE_MS = 6000;
/** @type {Record<string, string>} */
const PLACEHOLDERS = {
  exact_key: "The whole key",
  header: "NAME or NAME:REGEX",
  where: ".value.total > 10",
  jq: "select(.value.total > 10)",
};

const params = new URLSearchParams(location.search);
const isTail = Boolean(params.get("tail"));
const isOldestFirst = params.get("order") === "oldest" && !isTail;
let scan = new AbortController();
/** @type {Record<string, string> | null} The offsets of the first page, which the next page keeps. */
let listWindow = null;
/** @type {Record<string, string> | null} Where the live tail continues, once it has shown its first page. */
let position = null;
/** @type {Element[]} The rows after that position, or all rows if there is none. */
let unfinished = [];

/**
 * @param {"scanning" | "live" | "paused" | "hidden" | "done" | "failed"} state
 * @param {string} status
 */
function setState(state, status) {
  find("#records").dataset.state = state;
  setText("#scan-status", status);
  find("#toggle").hidden = !isTail && !isRunning();
  if (isTail) setText("#toggle", isRunning() ? "Pause" : "Resume");
  if (isTail) find("#restart").hidden = state !== "failed";
  find("#next").hidden = isRunning() || !find("#next").hasAttribute("href");
}

function isRunning() {
  return find("#records").matches("[data-state=scanning], [data-state=live]");
}

/**
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<ScanEvent>}
 */
async function* events(signal) {
  const response = await request(`${find("#records").dataset.scan}?${new URLSearchParams({ ...Object.fromEntries(params), ...position })}`, { signal });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  while (reader) {
    const { done, value } = await reader.read();
    if (done || signal.aborted) return;
    const lines = (partial + value).split("\n");
    partial = lines.pop() ?? "";
    yield* lines.map((line) => JSON.parse(line));
  }
}

/**
 * @param {number} count
 * @param {string} one
 * @param {string} many
 */
function countOf(count, one, many) {
  return `${count.toLocaleString("en")} ${count === 1 ? one : many}`;
}

/** Returns the number of records on this page and on those that led to it. */
function foundSoFar() {
  return (Number(params.get("found")) || 0) + find("#rows").childElementCount;
}

/** @param {ScanEvent} event */
function showProgress({ scanned, total, next, done, full }) {
  const link = find("#next");
  const [order, label] = isOldestFirst ? ["oldest first", "Newer"] : ["newest first", "Older"];
  link.textContent = full ? label : "Continue the search";
  if (next && !isTail) link.setAttribute("href", `?${new URLSearchParams({ ...Object.fromEntries(params), ...listWindow, ...next, found: String(foundSoFar()) })}`);
  else link.removeAttribute("href");
  find("#progress").setAttribute("value", String(scanned / (total || 1)));
  const progress = params.get("q") ? `searched ${scanned.toLocaleString("en")} of ${total.toLocaleString("en")} offsets` : order;
  const count = find("#rows").querySelectorAll(".record").length;
  setState(done ? "done" : "scanning", `${countOf(count, "record", "records")} · ${progress}`);
}

/** @param {ScanEvent} event */
function showTotal({ later_matches = 0, is_counted, is_exact }) {
  const total = `${countOf(foundSoFar() + later_matches, "match", "matches")} in total`;
  const status = find("#scan-status").textContent ?? "";
  pinExports({ listed: String(foundSoFar() + later_matches) });
  setState("done", `${is_counted ? status.split(" · ")[0] : status} · ${is_exact ? total : `at least ${total}`}`);
}

/** @param {ScanEvent} event */
function finishTailPage({ next }) {
  position = next;
  unfinished = [];
  for (const row of [...find("#rows").children].slice(TAIL_ROWS_MAX)) {
    if (!row.matches(":focus-within") && !getSelection()?.containsNode(row, true)) row.remove();
  }
  setState("live", "Live");
}

async function start() {
  scan.abort();
  scan = new AbortController();
  const { signal } = scan;
  const rows = find("#rows");
  /** The rows of an interrupted page, which the server sends again. */
  let repeated = unfinished;
  /** @type {Element | null} The rows of the current page go before this one. */
  let previousPage = [...rows.children].find((row) => !repeated.includes(row)) ?? null;
  let silence = 0;
  let willRetry = false;
  setState("scanning", "Loading records…");
  try {
    for await (const event of events(signal)) {
      clearTimeout(silence);
      willRetry = Boolean(event.retry);
      if (event.error) throw new Error(event.error);
      if (event.later_matches !== undefined) return showTotal(event);
      for (const row of repeated) row.remove();
      repeated = [];
      const added = [...parse(event.rows).children];
      for (const row of added) rows.insertBefore(row, previousPage);
      unfinished = [...unfinished.filter((row) => row.isConnected), ...added];
      setText("#scan-error", "");
      setText("#scan-warnings", event.warnings.join("\n"));
      find("#no-rows").hidden = rows.hasChildNodes() || !(position || (event.done && (isTail || !event.next)));
      listWindow = event.window;
      if (!position) showProgress(event);
      if (!isTail) pinExports({ ...listWindow, listed: String(foundSoFar()) });
      if (isTail) silence = setTimeout(() => signal.aborted || setState("scanning", "Waiting for the brokers…"), SILENCE_MS);
      if (!isTail || !event.done) continue;

      finishTailPage(event);
      previousPage = rows.firstElementChild;
    }
    if (isRunning() && !signal.aborted) throw new Error("the console closed the connection");
  } catch (error) {
    if (signal.aborted) return;
    clearTimeout(silence);
    setText("#scan-error", messageOf(error));
    setState("failed", willRetry ? "Interrupted · retrying" : "Stopped by an error");
    if (willRetry) setTimeout(() => signal.aborted || start(), RETRY_MS);
  }
}

/** @param {"paused" | "hidden"} state */
function stop(state) {
  scan.abort();
  setState(state, isTail ? "Paused" : `Cancelled · ${find("#scan-status").textContent}`);
}

/**
 * Ties the exports to this list, whatever the form shows by now.
 * @param {Record<string, string>} facts its offsets, or the number of matches that it has found
 */
function pinExports(facts) {
  for (const link of document.querySelectorAll("a[data-file]")) {
    if (link instanceof HTMLAnchorElement) link.search = String(new URLSearchParams({ ...Object.fromEntries(new URLSearchParams(link.search)), ...facts }));
  }
}

/** Makes the links that start or stop a tail select what the form shows, even before it is submitted. */
function updateLinks() {
  const fields = [...new FormData(/** @type {HTMLFormElement} */ (find("form.query")))];
  const selection = fields.filter(([name, value]) => name !== "tail" && value).map(([name, value]) => [name, String(value)]);
  for (const link of document.querySelectorAll("a[data-query]")) {
    const own = new URLSearchParams(link.getAttribute("data-query") ?? "");
    if (link instanceof HTMLAnchorElement) link.search = String(new URLSearchParams([...own, ...selection]));
  }
}

/** @param {Event} event */
async function loadDetail({ target: row }) {
  if (!(row instanceof HTMLDetailsElement) || !row.open) return;
  if (isTail && isRunning()) stop("paused");
  if (row.querySelector(".record-detail")) return;
  const url = urlOf(row.dataset.path ?? "");
  const detail = await request(url)
    .then(async (response) => find(".record-detail", parse(await response.text())))
    .catch((error) => paragraph("padded muted", messageOf(error)));
  // The links are relative to the record's own page.
  for (const link of detail.querySelectorAll("a")) link.href = new URL(link.getAttribute("href") ?? "", url).href;
  row.lastElementChild?.replaceWith(detail);
}

function showPlaceholder() {
  const field = /** @type {HTMLSelectElement} */ (find("#search-in")).value;
  find("#search").setAttribute("placeholder", PLACEHOLDERS[field] ?? "Regular expression");
}

if (document.querySelector("#search-in")) {
  find("#search-in").addEventListener("change", showPlaceholder);
  showPlaceholder();
}

if (document.querySelector("#records")) {
  params.set("now", find("#records").dataset.now ?? "");
  find("#toggle").addEventListener("click", () => (isRunning() ? stop("paused") : start()));
  find("form.query").addEventListener("input", updateLinks);
  find("#rows").addEventListener("toggle", loadDetail, true);
  // Browsers allow six connections per host, so tails in background tabs must not hold one.
  document.addEventListener("visibilitychange", () => {
    if (document.hidden && isTail && isRunning()) stop("hidden");
    else if (!document.hidden && find("#records").dataset.state === "hidden") start();
  });
  addEventListener("pagehide", () => isRunning() && stop("hidden"));
  start();
}
