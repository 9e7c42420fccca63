// Runs an export in the background and saves it only if it succeeds. A plain download could not say why it failed, or what it lacks.

import { find, messageOf, request, setText } from "./dom.js";

/** The response ends with its outcome as JSON, and then with the length of that in this many digits. */
const LENGTH_DIGITS = 8;
/** The browser must have started to save the file before its URL is revoked. */
const REVOKE_MS = 60_000;
let running = new AbortController();

/**
 * @param {string} url
 * @param {AbortSignal} signal
 */
async function fetchFile(url, signal) {
  const body = await (await request(`${url}&trailer=on`, { signal })).blob();
  const digits = await body.slice(-LENGTH_DIGITS).text();
  if (!/^\d+$/.test(digits)) throw new Error("the response was cut off");
  const fileSize = body.size - LENGTH_DIGITS - Number(digits);
  const { error, missing } = JSON.parse(await body.slice(fileSize, -LENGTH_DIGITS).text());
  if (error) throw new Error(error);
  return { file: body.slice(0, fileSize, body.type), missing };
}

/** @param {HTMLAnchorElement} link */
async function run(link) {
  running.abort();
  running = new AbortController();
  const { signal } = running;
  setText("#export-error", "");
  setText("#export-warning", "");
  find("#exporting").hidden = false;
  try {
    const { file, missing } = await fetchFile(link.href, signal);
    setText("#export-warning", missing ?? "");
    const href = URL.createObjectURL(file);
    Object.assign(document.createElement("a"), { href, download: link.dataset.file }).click();
    setTimeout(() => URL.revokeObjectURL(href), REVOKE_MS);
  } catch (error) {
    if (!signal.aborted) setText("#export-error", `The export failed, so no file was saved: ${messageOf(error)}`);
  }
  if (signal === running.signal) find("#exporting").hidden = true;
}

for (const link of document.querySelectorAll("a[data-file]")) {
  link.addEventListener("click", (event) => {
    event.preventDefault();
    if (link instanceof HTMLAnchorElement) run(link);
  });
}
document.querySelector("#exporting button")?.addEventListener("click", () => running.abort());
addEventListener("beforeunload", (event) => document.querySelector("#exporting:not([hidden])") && event.preventDefault());
