// Helpers that the other modules share.

const TOAST_MS = 6000;

/** An error that the console has reported, as opposed to one of the network or a proxy. */
export class ConsoleError extends Error {}

/**
 * Returns an element that the template is known to contain.
 * @param {string} selector
 * @param {ParentNode} root
 * @returns {HTMLElement}
 */
export function find(selector, root = document) {
  const element = root.querySelector(selector);
  if (!(element instanceof HTMLElement)) throw new Error(`the page has no ${selector}`);
  return element;
}

/**
 * Sets text only if it differs, which keeps a selection and avoids repeated announcements.
 * @param {string} selector
 * @param {string} text
 */
export function setText(selector, text) {
  const element = find(selector);
  if (element.textContent !== text) element.textContent = text;
}

/**
 * @param {string} className
 * @param {string} textContent
 */
export function paragraph(className, textContent) {
  return Object.assign(document.createElement("p"), { className, textContent });
}

/**
 * @param {string} message
 * @param {"good" | "bad"} tone
 */
export function toast(message, tone = "good") {
  const element = paragraph(`notice ${tone}`, message);
  find("#toasts").replaceChildren(element);
  setTimeout(() => element.remove(), tone === "good" && !message.includes("\n") ? TOAST_MS : 3 * TOAST_MS);
}

/**
 * Like `fetch`, but throws the server's message if the request fails.
 * @param {string} url
 * @param {RequestInit} options
 */
export async function request(url, options = {}) {
  // This Accept header selects the format of errors.
  const response = await fetch(url, { ...options, headers: { accept: "application/json" } });
  if (response.ok) return response;
  const body = await response.json().catch(() => null);
  if (body) throw new ConsoleError(body.error);
  throw new Error(`the request failed with HTTP status ${response.status}`);
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error && !(error instanceof TypeError) ? error.message : "cannot reach the console; is 'klog console' running?";
}

/**
 * Parses HTML that the server's templates have rendered and escaped.
 * @param {string} html
 */
export function parse(html) {
  const { body } = new DOMParser().parseFromString(html, "text/html");
  labelCells(body);
  return body;
}

/**
 * Copies each column's header to its cells. A narrow window shows rows as blocks, with these labels.
 * @param {ParentNode} root
 */
export function labelCells(root) {
  for (const table of root.querySelectorAll("table")) {
    const labels = [...table.rows[0].cells].map((header) => header.textContent?.trim() ?? "");
    for (const cell of table.querySelectorAll("td")) {
      if (cell.cellIndex > 0 && cell.colSpan === 1 && labels[cell.cellIndex]) cell.dataset.label = labels[cell.cellIndex];
    }
  }
}

/**
 * Returns the URL of one of the console's paths, including the prefix of any proxy.
 * @param {string} path
 */
export function urlOf(path) {
  return new URL(`..${path}`, import.meta.url).href;
}
