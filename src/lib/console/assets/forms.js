// Submits forms in the background, so that an error keeps the input, and updates their equivalent command.

import { ConsoleError, find, messageOf, request, setText, toast, urlOf } from "./dom.js";
import { refresh } from "./live.js";

const DEBOUNCE_MS = 150;
const UNKNOWN_OUTCOME = "The outcome is unknown: the change may still take effect, so check before you repeat it.";
let debounce = 0;
let preview = new AbortController();

/**
 * Unlike a native submission, this does not turn newlines into CRLF.
 * @param {HTMLFormElement} form
 */
function fieldsOf(form) {
  return [...new FormData(form)].map(([name, value]) => [name, String(value)]);
}

/**
 * @param {string} url
 * @param {string[][]} fields
 * @param {AbortSignal} [signal]
 * @returns {Promise<{message?: string, location?: string, confirm?: string, state?: string, command?: string}>}
 */
async function post(url, fields, signal) {
  const reply = await (await request(url, { method: "POST", body: new URLSearchParams(fields), signal })).json();
  // A long operation can fail after its response has started.
  if (reply.error) throw new ConsoleError(reply.error);
  return reply;
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement} button
 */
async function submit(form, button) {
  const url = button.getAttribute("formaction") ?? form.action;
  const [alert, status] = ["alert", "status"].map((role) => form.querySelector(`[role=${role}]`));
  alert?.replaceChildren();
  status?.replaceChildren();
  button.ariaBusy = "true";
  try {
    const fields = fieldsOf(form);
    let reply = await post(url, fields);
    while (reply.confirm && confirm(reply.confirm)) reply = await post(url, [...fields, ["confirmed", reply.state ?? ""]]);
    if (reply.location) {
      // The button stays busy until the next page loads, which prevents a duplicate.
      addEventListener("pagehide", () => (button.ariaBusy = null));
      sessionStorage.setItem("klog-toast", reply.message ?? "");
      return location.assign(urlOf(reply.location));
    }
    if (reply.message && status) status.textContent = reply.message;
    else if (reply.message) toast(reply.message);
    if (document.querySelector("[data-live]")) refresh();
  } catch (error) {
    const message = messageOf(error) + (error instanceof ConsoleError ? "" : `\n${UNKNOWN_OUTCOME}`);
    if (alert) alert.textContent = message;
    else toast(message, "bad");
  }
  button.ariaBusy = null;
}

/**
 * @param {HTMLFormElement} form
 * @param {boolean} isEdited whether to show why the form has no command
 */
async function showCommand(form, isEdited = true) {
  preview.abort();
  preview = new AbortController();
  const { signal } = preview;
  const fields = fieldsOf(form).filter(([name]) => !form.querySelector(`[name="${name}"][type=password]`));
  try {
    setText("#command", (await post(form.action, [["preview", "on"], ...fields], signal)).command ?? "");
  } catch (error) {
    if (isEdited && !signal.aborted) setText("#command", `# ${messageOf(error).replace(/\s+/g, " ")}`);
  }
}

/** @param {HTMLFormElement} form */
function applyFilter(form) {
  history.replaceState(null, "", `?${new URLSearchParams(fieldsOf(form))}`);
  refresh();
}

/** @param {HTMLFormElement} form */
function edited(form) {
  clearTimeout(debounce);
  form.querySelector("[role=status]")?.replaceChildren();
  if ("preview" in form.dataset) debounce = setTimeout(showCommand, DEBOUNCE_MS, form);
  if ("filter" in form.dataset) debounce = setTimeout(applyFilter, DEBOUNCE_MS, form);
  if (form.dataset.outdates) {
    document.querySelector(form.dataset.outdates)?.remove();
    setText("#command", "# preview to see the command");
  }
}

/**
 * Handles the controls of the record editor.
 * @param {HTMLFormElement} form
 * @param {Element} target
 */
function editorClicked(form, target) {
  if (target.closest("#add-header")) {
    const template = /** @type {HTMLTemplateElement} */ (find("#new-header"));
    const row = document.importNode(find(".header", template.content), true);
    template.before(row);
    find("textarea", row).focus();
  } else if (target.closest("[data-remove]")) {
    target.closest(".header")?.remove();
    find("#add-header").focus();
  } else if (target.closest(".null-note")) {
    const editor = target.closest(".editor") ?? form;
    /** @type {HTMLSelectElement} */ (find("select", editor)).value = "text";
    find("textarea", editor).focus();
  } else {
    return;
  }
  edited(form);
}

// A schema that was detected for one topic must not encode a record for another. An empty field means the topic's own.
document.querySelector("input[name=topic]")?.addEventListener("input", () => {
  for (const input of document.querySelectorAll("input[data-of-topic]")) {
    if (input instanceof HTMLInputElement && input.value === input.defaultValue) input.value = "";
  }
  // Text was only the default for a topic without a schema.
  const encoding = document.querySelector("select[name=value_encoding]:has(~ .schema-note [data-of-topic])");
  if (encoding instanceof HTMLSelectElement && encoding.value === "text" && encoding.selectedOptions[0].defaultSelected) {
    encoding.value = "schema";
  }
});

document.addEventListener("submit", (event) => {
  const { target: form, submitter } = event;
  if (!(form instanceof HTMLFormElement) || form.method !== "post") return;
  event.preventDefault();
  if (submitter && !submitter.ariaBusy && !submitter.ariaDisabled) submit(form, submitter);
});

// After the first click of a double click, another button may be under the pointer.
document.addEventListener("click", (event) => {
  if (event.detail > 1 && event.target instanceof Element && event.target.closest("[data-live] form[method=post] button")) event.preventDefault();
});

for (const form of document.forms) {
  form.addEventListener("input", () => edited(form));
  form.addEventListener("change", ({ target }) => target instanceof Element && target.matches("[data-submits]") && form.requestSubmit());
  form.addEventListener("click", ({ target }) => target instanceof Element && editorClicked(form, target));
}

const previewed = document.querySelector("form[data-preview]");
if (previewed instanceof HTMLFormElement && previewed.matches(":valid:not(:has(button:disabled))")) showCommand(previewed, false);

const message = sessionStorage.getItem("klog-toast");
sessionStorage.removeItem("klog-toast");
if (message) toast(message);
