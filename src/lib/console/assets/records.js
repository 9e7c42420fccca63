// Fills the record list from the scan stream. Closing the stream ends the scan on the server.

import { find, messageOf, paragraph, parse, request, setText, urlOf } from "./dom.js";

/**
 * One line of the stream. If `error` is set, only `retry` is too.
 * @typedef {object} ScanEvent
 * @property {string} rows HTML of the next rows
 * @property {number} scanned offsets read so far
 * @property {number} total offsets in the range
 * @property {string | null} cursor where the next page starts, if anything is left
 * @property {string[]} warnings
 * @property {boolean} done whether this page has ended; in a live tail, a newer page follows
 * @property {boolean} full whether the page ended because it has enough rows
 * @property {string} [error]
 * @property {boolean} [retry] whether the error is temporary
 */

const TAIL_ROWS_MAX = 200;
const RETRY_MS = 2000;
/** @type {Record<string, string>} */
const PLACEHOLDERS = { header: "NAME or NAME:REGEX", jq: "select(.value.total > 10)" };

const params = new URLSearchParams(location.search);
const isTail = Boolean(params.get("tail"));
const isOldestFirst = params.get("order") === "oldest" && !isTail;
let scan = new AbortController();

/**
 * @param {"scanning" | "live" | "paused" | "hidden" | "done" | "failed"} state
 * @param {string} status
 */
function setState(state, status) {
  find("#records").dataset.state = state;
  setText("#scan-status", status);
  find("#toggle").hidden = !isTail && !isRunning();
  if (isTail) setText("#toggle", isRunning() ? "Pause" : "Resume");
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
  const response = await request(`${find("#records").dataset.scan}?${params}`, { signal });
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

/** @param {ScanEvent} event */
function showProgress({ scanned, total, cursor, done, full }) {
  const count = find("#rows").childElementCount;
  const next = find("#next");
  const [order, label, name] = isOldestFirst ? ["oldest first", "Newer", "after"] : ["newest first", "Older", "before"];
  next.textContent = full ? label : "Continue the search";
  if (cursor && !isTail) next.setAttribute("href", `?${new URLSearchParams({ ...Object.fromEntries(params), [name]: cursor })}`);
  else next.removeAttribute("href");
  find("#progress").setAttribute("value", String(scanned / (total || 1)));
  const progress = params.get("q") ? `searched ${scanned.toLocaleString("en")} of ${total.toLocaleString("en")} offsets` : order;
  setState(done ? "done" : "scanning", `${count} ${count === 1 ? "record" : "records"} · ${progress}`);
}

async function start() {
  scan.abort();
  scan = new AbortController();
  const { signal } = scan;
  const rows = find("#rows");
  let isFirstEvent = true;
  let isFollowing = false;
  /** @type {Element | null} The rows of the current page go before this one. */
  let previousPage = null;
  setState("scanning", "Loading records…");
  try {
    for await (const event of events(signal)) {
      if (event.retry) setTimeout(() => signal.aborted || start(), RETRY_MS);
      if (event.error) throw new Error(event.error);
      if (isFirstEvent) rows.replaceChildren();
      isFirstEvent = false;
      for (const row of [...parse(event.rows).children]) rows.insertBefore(row, previousPage);
      setText("#scan-error", "");
      setText("#scan-warnings", event.warnings.join("\n"));
      find("#no-rows").hidden = rows.hasChildNodes() || !(isFollowing || (event.done && !event.cursor));
      if (!isFollowing) showProgress(event);
      if (!isTail || !event.done) continue;

      if (isFollowing && event.cursor) rows.insertBefore(paragraph("gap", "Skipped records to keep up"), previousPage);
      for (const row of [...rows.children].slice(TAIL_ROWS_MAX)) {
        if (!row.matches(":focus-within") && !getSelection()?.containsNode(row, true)) row.remove();
      }
      [isFollowing, previousPage] = [true, rows.firstElementChild];
      setState("live", "Live");
    }
  } catch (error) {
    if (signal.aborted) return;
    setText("#scan-error", messageOf(error));
    setState("failed", "Stopped by an error");
  }
}

/** @param {"paused" | "hidden"} state */
function stop(state) {
  scan.abort();
  setState(state, isTail ? "Paused" : `Cancelled · ${find("#scan-status").textContent}`);
}

/** @param {Event} event */
async function loadDetail({ target: row }) {
  if (!(row instanceof HTMLDetailsElement) || !row.open) return;
  if (isTail) stop("paused");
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
  find("#toggle").addEventListener("click", () => (isRunning() ? stop("paused") : start()));
  find("#rows").addEventListener("toggle", loadDetail, true);
  // Browsers allow six connections per host, so tails in background tabs must not hold one.
  document.addEventListener("visibilitychange", () => {
    if (document.hidden && isTail && isRunning()) stop("hidden");
    else if (!document.hidden && find("#records").dataset.state === "hidden") start();
  });
  addEventListener("pagehide", () => isRunning() && stop("hidden"));
  start();
}
