// The form that asks for a token or a password. `login/secret.rs` explains where the browser keeps the secret that it gets.

import { find, messageOf, request, setText, urlOf } from "./dom.js";

const form = /** @type {HTMLFormElement} */ (find("#login"));
const button = /** @type {HTMLButtonElement} */ (find("button", form));

/**
 * Makes the browser send `secret` with every later request to this origin. Unlike `fetch`, XMLHttpRequest can respond to a challenge.
 * @param {string} secret
 */
function remember(secret) {
  const challenged = new XMLHttpRequest();
  // For a user name that it knows, a browser may prefer the password that it has cached.
  challenged.open("GET", urlOf("/login?challenge"), true, `session-${Date.now()}`, secret);
  challenged.send();
  return new Promise((resolve) => challenged.addEventListener("loadend", resolve));
}

/** @param {string[][]} fields */
async function signIn(fields) {
  button.ariaBusy = "true";
  setText("#login-error", "");
  try {
    const { secret } = await (await request(urlOf("/login"), { method: "POST", body: new URLSearchParams(fields) })).json();
    if (secret) await remember(secret);
    if ((await fetch(urlOf("/session"))).ok) return location.reload();
    throw new Error(
      secret
        ? "The browser did not keep the session. It must allow HTTP Basic authentication, and a proxy must pass it on."
        : "The browser did not keep the session. Open the console at its public URL, and allow cookies.",
    );
  } catch (error) {
    setText("#login-error", messageOf(error));
  }
  button.ariaBusy = null;
  /** @type {HTMLInputElement} */ (find("[type=password]", form)).select();
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  if (!button.ariaBusy) signIn([...new FormData(form)].map(([name, value]) => [name, String(value)]));
});

button.disabled = false;

setText("#login-note", sessionStorage.getItem("klog-signed-out") ?? "");
sessionStorage.removeItem("klog-signed-out");

const url = new URL(location.href);
const token = url.searchParams.get("token");
if (`${url.pathname}/` === new URL(urlOf("/")).pathname) {
  // The browser sends the session only to paths below the root.
  location.replace(urlOf(`/${url.search}`));
} else if (token !== null) {
  url.searchParams.delete("token");
  history.replaceState(null, "", url);
  if (form.querySelector("[name=token]")) signIn([["token", token]]);
}
