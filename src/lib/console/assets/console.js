// The entry point: the theme switch, the copy button and keyboard shortcuts.

import { find, labelCells, toast } from "./dom.js";
import "./export.js";
import "./forms.js";
import "./records.js";

labelCells(document);

find("#theme").addEventListener("click", () => {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem("klog-theme", dataset.theme);
});

document.querySelector("#copy")?.addEventListener("click", async () => {
  try {
    await navigator.clipboard.writeText(find("#command").textContent ?? "");
    toast("Copied the command");
  } catch {
    // The clipboard is available only on localhost and over HTTPS.
    getSelection()?.selectAllChildren(find("#command"));
    toast("The command is selected: press Ctrl+C to copy it");
  }
});

/** @param {number} step */
function focusRow(step) {
  const rows = [...document.querySelectorAll("[data-row]")];
  const row = rows[rows.findIndex((row) => row === document.activeElement) + step];
  if (row instanceof HTMLElement) row.focus();
}

let prefix = "";
document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target instanceof HTMLElement && event.target.matches("input, textarea, select")) {
    if (event.key === "Escape") event.target.blur();
    return;
  }
  const keys = prefix + event.key;
  prefix = keys === "g" ? keys : "";
  if (keys === "j" || keys === "k") return focusRow(keys === "j" ? 1 : -1);
  const target = document.querySelector(`[data-key="${CSS.escape(keys)}"]`);
  if (!(target instanceof HTMLElement)) return;
  event.preventDefault();
  target.focus();
  target.click();
});
