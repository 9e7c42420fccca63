// Two users with different ACLs, and what other servers on this machine receive from their browsers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { browser, check, context, eventually, field, klog, page, press, run, send, shows, startConsole, submit, texts } from "./harness.mjs";
import { assertFits } from "./layout.mjs";

/** Opens the console's paths on another port, and checks that nothing that arrives there opens the console. */
async function assertNoCredentialLeaves(origin) {
  const received = [];
  const server = http.createServer((request, response) => {
    received.push(request.headers);
    response.writeHead(200, { "content-type": "text/html" }).end("<p>another server");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const tab = await context.newPage();
  for (const path of ["/", "/topics", "/session"]) await tab.goto(`http://127.0.0.1:${server.address().port}${path}`);
  await tab.close();
  server.close();
  assert.ok(received.length >= 3);
  for (const { cookie = "", authorization = "" } of received) {
    assert.equal((await send(`${origin}/topics`, { cookie, authorization })).status, 401);
  }
}

async function enter(tab, user, password) {
  await tab.getByLabel("User name").fill(user);
  await tab.getByLabel("Password").fill(password);
}

export async function loginChecks({ authorizing }) {
  await check("sign-in: the token reaches no other port", async () => {
    const server = await startConsole([], { KLOG_CONSOLE_TOKEN: "0123456789abcdef" });
    await page.goto(`${server.origin}/?token=wrong`);
    await shows("#login-error", /not the console's token/);
    await assertFits("token");
    await page.goto(server.line, { waitUntil: "commit" });
    await shows("h1", /Cluster/);
    assert.equal(page.url(), `${server.origin}/`);
    await assertNoCredentialLeaves(server.origin);
    await server.stop();
  });

  await check("sign-in: two users see what their own ACLs allow", async () => {
    const admin = (args, input) => klog(`${args} -b ${authorizing.address}`, input);
    const [ada, ben] = ["ada.lovelace@analytics.example.com", "ben<i>"];
    admin("topic create salaries stock");
    admin("produce salaries", "confidential\n");
    admin("produce stock", "lamp\n");
    for (const user of [ada, ben]) admin(`user create ${user} --password-stdin`, `${user}: pä&ss\n`);
    admin(`acl add read write --user ${ada} --topic salaries`);
    admin(`acl add read --user ${ben} --topic stock`);
    const sasl = ["-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=SCRAM-SHA-512"];
    const { origin, stop } = await startConsole(["--login", "-b", authorizing.saslAddress, ...sasl]);

    assert.equal((await page.goto(`${origin}/topics/salaries`)).status(), 401);
    await enter(page, ada, "wrong");
    await press("Sign in");
    await shows("#login-error", /^Wrong user name or password/);
    await assertFits("sign-in");
    await enter(page, ada, `${ada}: pä&ss`);
    await submit("Sign in");
    await shows("#rows", /confidential/);
    await shows(".account", /Signed in as ada/);
    await assertFits("signed-in");
    const [download] = await Promise.all([page.waitForEvent("download"), page.getByText("CSV", { exact: true }).click()]);
    assert.match(await text(await download.createReadStream()), /confidential/);
    await assertNoCredentialLeaves(origin);

    const other = await (await browser.newContext()).newPage();
    await other.goto(`${origin}/topics`);
    await enter(other, ben, `${ben}: pä&ss`);
    await other.keyboard.press("Enter");
    await other.getByRole("link", { name: "stock" }).waitFor();
    assert.equal(await other.textContent(".account strong"), ben);
    assert.doesNotMatch(await other.content(), /salaries/);
    await other.goto(`${origin}/topics/salaries/records/0/0`);
    assert.equal(await other.textContent("h1"), "Not allowed");
    await page.goto(`${origin}/topics`);
    assert.doesNotMatch((await texts("tbody")).join(), /stock/);

    // Nobody reloads this tab, but its records must leave the screen.
    await other.goto(`${origin}/topics/stock?tail=on`);
    await other.getByText("lamp").first().waitFor();
    admin(`user delete ${ben} -y`);
    await other.getByText("Your session has ended.", { exact: true }).waitFor();
    await other.context().close();

    // A form keeps its input when the session ends, and works again after a sign-in in another tab.
    await page.goto(`${origin}/topics/salaries/produce`);
    await field("Value").fill("raise");
    const tab = await context.newPage();
    await tab.goto(`${origin}/topics`);
    await tab.getByRole("button", { name: "Sign out" }).click();
    await tab.getByText("You have signed out.").waitFor();
    await press("Produce record");
    await shows("form [role=alert]", /session has ended/);
    await enter(tab, ada, `${ada}: pä&ss`);
    await tab.keyboard.press("Enter");
    await tab.locator(".account").waitFor();
    await tab.close();
    await submit("Produce record");
    await eventually(() => assert.equal(admin("consume salaries -e"), "confidential\nraise\n"));

    await submit("Sign out");
    await assertFits("signed-out");
    assert.equal((await page.goBack()).status(), 401);
    await stop();
  });

  await check("sign-in: over TLS, a user produces a record and signs out", async () => {
    const admin = (args, input) => klog(`${args} -b ${authorizing.address}`, input);
    admin("topic create parcels");
    admin("user create courier --password-stdin", "courier-secret\n");
    admin("acl add read write --user courier --topic parcels");
    const directory = mkdtempSync(join(tmpdir(), "klog-tls-"));
    const [cert, key] = ["cert.pem", "key.pem"].map((name) => join(directory, name));
    const subject = ["-subj", "/CN=console", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"];
    run("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-out", cert, "-keyout", key, ...subject]);
    const sasl = ["-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=SCRAM-SHA-512"];
    const { origin, stop } = await startConsole(["--login", "--tls-cert", cert, "--tls-key", key, "-b", authorizing.saslAddress, ...sasl]);
    assert.match(origin, /^https:/);

    const secure = await browser.newContext({ ignoreHTTPSErrors: true });
    const tab = await secure.newPage();
    assert.equal((await tab.goto(`${origin}/topics/parcels/produce`)).status(), 401);
    await enter(tab, "courier", "courier-secret");
    await tab.getByRole("button", { name: "Sign in" }).click();
    await tab.getByLabel("Value", { exact: true }).fill("sealed");
    await tab.getByRole("button", { name: "Produce record" }).click();
    await tab.locator("#rows").getByText("sealed").waitFor();
    await tab.getByRole("button", { name: "Sign out" }).click();
    await tab.getByText("You have signed out.").waitFor();
    assert.equal((await tab.goto(`${origin}/topics`)).status(), 401);
    await secure.close();
    await stop();
    rmSync(directory, { recursive: true });
  });
}
