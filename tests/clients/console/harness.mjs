// Runs klog commands, consoles and headless Chromium for the checks of the console lane.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

// Only a failing check waits this long.
const TIMEOUT_MS = Number(process.env.KLOG_CHECK_TIMEOUT_MS ?? 90_000);
const binary = process.env.KLOG_BINARY;
const children = new Set();
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));

const { chromium } = createRequire(`${process.env.PLAYWRIGHT_DIR}/`)("playwright-core");
export const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim(),
  args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});
export const context = await browser.newContext({ reducedMotion: "reduce" });
context.setDefaultTimeout(TIMEOUT_MS);
export const page = await context.newPage();

const problems = [];
page.on("pageerror", (error) => problems.push(error.message));
page.on("console", (message) => /Content.Security.Policy/i.test(message.text()) && problems.push(message.text()));
page.on("response", (response) => response.status() === 500 && problems.push(`HTTP 500 for ${response.url()}`));

export const run = (program, args, input) => execFileSync(program, args, { input, encoding: "utf8", stdio: "pipe", timeout: TIMEOUT_MS });
const words = (args) => (Array.isArray(args) ? args : args.split(" "));
export const klog = (args, input) => run(binary, words(args), input);
export const jsonLines = (lines) => lines.split("\n").filter(Boolean).map((line) => JSON.parse(line));
export const consume = (topic) => jsonLines(klog(`consume ${topic} -e -J`));
export const produce = (topic, records, flags = []) =>
  klog(["produce", topic, "-J", ...flags], records.map((record) => `${JSON.stringify(record)}\n`).join(""));
export const numbered = (count) => Array.from({ length: count }, (_, n) => ({ key: `k${n}`, value: `{"n":${n}}` }));

/** Runs the command that the page shows, in a shell. */
export async function runShownCommand(shown = page.textContent("#command")) {
  return run("bash", ["-c", `klog() { "$KLOG_BINARY" "$@"; }\n${await shown}`]);
}

/** Starts a command and waits for its first line of output. */
export async function start(args, env = {}) {
  const child = spawn(binary, words(args), { env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
  children.add(child);
  const [exited, stderr] = [once(child, "exit"), text(child.stderr)];
  const [line] = await Promise.race([
    once(createInterface(child.stdout), "line", { signal: AbortSignal.timeout(TIMEOUT_MS) }),
    stderr.then((message) => assert.fail(`klog ${args} exited: ${message}`)),
  ]);
  const stop = async () => {
    child.kill();
    return (await exited)[0];
  };
  return { line, pid: child.pid, stop };
}

/** Starts a console whose timeouts allow for a loaded machine. */
export async function startConsole(args = [], env = {}) {
  const started = await start(["console", "--listen", "127.0.0.1:0", "-X", "default.api.timeout.ms=30000", ...args], env);
  return { ...started, origin: new URL(started.line).origin };
}

/** Starts a broker that enforces ACLs, with anonymous clients as super users, and returns its plaintext and SASL addresses. */
export async function startAuthorizingBroker() {
  const data = mkdtempSync(join(tmpdir(), "klog-console-"));
  process.on("exit", () => rmSync(data, { recursive: true, force: true, maxRetries: 5 }));
  const configs = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"];
  configs.push("listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512");
  const { line } = await start(["serve", "--data", data, ...configs.flatMap((config) => ["--set", config])]);
  const [address, saslAddress] = line.match(/127\.0\.0\.1:\d+/g);
  return { address, saslAddress };
}

/** Sends a request with exactly these headers, which `fetch` would not allow. */
export async function send(url, headers = {}, form = undefined) {
  const options = { method: form ? "POST" : "GET", headers: { "content-type": "application/x-www-form-urlencoded", ...headers }, agent: false };
  const [response] = await once(http.request(url, options).end(form && String(new URLSearchParams(form))), "response");
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}

/** Retries until `assertion` stops throwing. */
export async function eventually(assertion) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await delay(100)) {
    try {
      return await assertion();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

export const texts = (selector) => page.locator(selector).allTextContents();
export const shows = (selector, pattern) => eventually(async () => assert.match((await texts(selector)).join(" ").replace(/\s+/g, " "), pattern));
export const field = (label) => page.getByLabel(label, { exact: true });
export const press = (name, role = "button") => page.getByRole(role, { name, exact: true }).and(page.locator(":not([aria-busy], [aria-disabled])")).click();

/** Runs `action`, and waits until the next page has run its scripts. */
export async function navigate(action) {
  // The current page can be visible before it has loaded. Its event must not count for the next page.
  await page.waitForLoadState("load");
  await Promise.all([page.waitForEvent("load"), action()]);
}

/** Clicks a link or button that leads to another page. */
export const follow = (name, role = "link") => navigate(() => press(name, role));
export const submit = (name) => follow(name, "button");

/** Presses a button that must ask first, and declines. Returns the question. */
export async function decline(name) {
  const [dialog] = await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog.dismiss().then(() => dialog)), press(name)]);
  return dialog.message();
}

/** Presses a button that must ask first, runs `meanwhile` and agrees. */
export async function confirm(name, meanwhile = () => {}) {
  const agree = (dialog) => (meanwhile(), dialog.accept());
  await Promise.all([page.waitForEvent("dialog").then(agree), press(name)]);
}

/** Like `confirm`, and waits for the next page. */
export const confirmAndLoad = (name, meanwhile) => navigate(() => confirm(name, meanwhile));

/** Opens a page. A new topic may not have reached every broker yet. */
export const open = (url) => eventually(async () => assert.equal((await page.goto(url)).status(), 200, url));

const counts = { passed: 0, failed: 0 };
export async function check(name, body) {
  if (!new RegExp(process.env.KLOG_CHECK ?? "").test(name)) return;
  try {
    await body();
    assert.deepEqual(problems, []);
    counts.passed += 1;
    console.log(`PASS console: ${name}`);
  } catch (error) {
    counts.failed += 1;
    console.log(`FAIL console: ${name} -- at ${page.url()} ${await texts(".notice, #error").catch(String)}\n${error.stack}`);
  }
  problems.length = 0;
}

export async function finish() {
  await browser.close();
  console.log(`${counts.passed} passed, ${counts.failed} failed`);
  process.exit(counts.failed ? 1 : 0);
}
