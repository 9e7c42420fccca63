// Signs out, and removes a user's data from the screen when their session ends.

import { find, messageOf, request, toast, urlOf } from "./dom.js";

const POLL_MS = 2000;
const button = find("#sign-out");
let hasInput = false;
let isChecking = false;

async function check() {
  if (document.hidden || isChecking) return;
  isChecking = true;
  const response = await fetch(urlOf("/session"), { headers: { accept: "application/json" } }).catch(() => null);
  const session = response?.ok ? await response.json().catch(() => null) : null;
  isChecking = false;
  // A form with unsent input stays. Sending it explains how to sign in again.
  if (response?.status === 401 && !hasInput && !button.ariaBusy) {
    sessionStorage.setItem("klog-signed-out", "Your session has ended.");
    location.reload();
  }
  // Someone else has signed in from another tab.
  if (session && session.user !== button.dataset.user) location.reload();
}

button.addEventListener("click", async () => {
  button.ariaBusy = "true";
  try {
    await request(urlOf("/logout"), { method: "POST" });
    sessionStorage.clear();
    sessionStorage.setItem("klog-signed-out", "You have signed out.");
    // The next user must not see this URL, which can name a topic or contain a search.
    location.replace(urlOf("/"));
  } catch (error) {
    button.ariaBusy = null;
    toast(messageOf(error), "bad");
  }
});

document.addEventListener("input", ({ target }) => {
  if (target instanceof Element && target.closest("form[method=post]")) hasInput = true;
});
document.addEventListener("visibilitychange", check);
addEventListener("pageshow", ({ persisted }) => persisted && check());
setInterval(check, POLL_MS);
