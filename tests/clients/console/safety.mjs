// The request guard, read-only mode, bad input and the limits on scans.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import {
  check, consume, context, eventually, field, jsonLines, klog, numbered, open, page, produce, send, shows, start, startConsole, submit,
} from "./harness.mjs";

function childCount(pid) {
  const parentOf = (name) => {
    try {
      return Number(/^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${name}/status`, "utf8"))[1]);
    } catch {
      return null;
    }
  };
  return readdirSync("/proc").filter((name) => parentOf(name) === pid).length;
}

export async function safetyChecks({ origin, prefix, pid }) {
  const topic = `${prefix}-safety`;
  const base = `${origin}/topics/${topic}`;
  const record = { topic, key_encoding: "null", value_encoding: "null" };
  const status = async (...request) => (await send(...request)).status;
  klog(`topic create ${topic} -p 1`);
  produce(topic, numbered(1));
  await open(base);

  await check("foreign Host and Origin headers are rejected", async () => {
    for (const headers of [{ host: "other.invalid" }, { origin: "http://other.invalid" }, { "sec-fetch-site": "cross-site" }]) {
      assert.equal(await status(origin, headers), 403);
    }
    for (const headers of [{}, { origin: "null" }, { origin: "http://127.0.0.1" }]) {
      assert.equal(await status(`${origin}/produce`, headers, record), 403);
    }
    assert.match((await send(origin)).headers["content-security-policy"], /^default-src 'none'; script-src 'self'; style-src 'self';/);
  });

  await check("the server enforces --read-only", async () => {
    const server = await startConsole(["--read-only"]);
    const paths = [
      ...["grow", "purge", "delete", "redrive", "configs/retention.ms"].map((action) => `topics/${topic}/${action}`),
      ..."produce create-topic groups/reset groups/delete schemas/register configs/log.retention.ms".split(" "),
      ..."users/edit users/delete acls/add acls/remove nodes/1/kill faults/remove".split(" "),
    ];
    for (const path of paths) {
      const response = await send(`${server.origin}/${path}`, { origin: server.origin }, { ...record, confirmed: "on" });
      assert.deepEqual([response.status, response.body.includes("is read-only")], [403, true], path);
    }
    klog(`group reset ${prefix}-viewer -t ${topic} --to 0 -y`);
    const actions = "form[method=post] button:enabled, a:is([href$=produce], [href$=redrive], [href$=manage], [href*=register], [href*=edit])";
    for (const path of [`groups/show?name=${prefix}-viewer`, "schemas", "users", "configs/log.retention.ms", `topics/${topic}/partitions`]) {
      await open(`${server.origin}/${path}`);
      assert.equal(await page.locator(actions).count(), 0, path);
    }
    assert.equal(consume(topic).length, 1);
    assert.equal(await server.stop(), 0);
    await shows("#stale", /cannot reach the console/);
  });

  await check("a token is required with credentials, off loopback and on request", async () => {
    const sasl = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=user -X sasl.password=pass";
    for (const args of [`127.0.0.1:0 ${sasl}`, `127.0.0.1:0 --registry ${origin.replace("//", "//user:pass@")}`, "0.0.0.0:0 --read-only"]) {
      const server = await start(`console --listen ${args}`);
      const { port, search, searchParams } = new URL(server.line);
      assert.equal(await status(`http://127.0.0.1:${port}/?token=`), 401);
      const { headers } = await send(`http://127.0.0.1:${port}//topics${search}&q=a`, { authorization: `Bearer ${searchParams.get("token")}` });
      assert.equal(new URL(headers.location, "http://localhost//topics").href, "http://localhost/topics?q=a");
      assert.equal(headers["set-cookie"], undefined);
      await server.stop();
    }
    await assert.rejects(startConsole([], { KLOG_CONSOLE_TOKEN: "short" }), /at least 16/);
    const token = "0123456789abcdef";
    const server = await startConsole([], { KLOG_CONSOLE_TOKEN: token });
    assert.equal(await status(server.origin, { authorization: `Bearer ${token}0` }), 401);
    assert.equal(await status(server.origin, { authorization: `Bearer ${token}` }), 200);
    await page.goto(`${server.origin}/topics`);
    await field("Token").fill(token);
    await submit("Open");
    await shows("h1", /Topics/);
    assert.equal(page.url(), `${server.origin}/topics`);
    await server.stop();
  });

  await check("browsing creates no topic or group, and bad input gets an error", async () => {
    for (const path of ["", "/records", "/partitions", "/consumers", "/redrive", "/configs", "/produce", "/records/0/0", "/export?format=csv"]) {
      assert.equal(await status(`${base}-missing${path}`), 404, path);
    }
    assert.equal(await status(`${origin}/produce`, { origin }, { ...record, topic: `${topic}-missing` }), 404);
    for (const path of ["/records/0/1", "/records/7/0", "/records/0/9223372036854775807", "/configs/x"]) {
      assert.equal(await status(base + path), 404, path);
    }
    for (const path of ["%ff", "%20", "/partitions?page=x", "/scan?order=x", "/scan?key_format=x", "/records/0/-1", "/export", "/export?format=csv&q=(", "/scan?from=stored"]) {
      assert.equal(await status(base + path), 400, path);
    }
    assert.equal(await status(`${base}/delete`, { origin }, { confirm: topic, id: "of-an-earlier-topic" }), 409);
    assert.ok(!klog("topic list --names").includes(`${topic}-missing`));
    assert.ok(!klog("group list").includes(`${prefix}-browser`));
  });

  await check("jq cannot read the environment, hang, exhaust or crash the console", async () => {
    const query = (q) => new URLSearchParams({ in: "jq", q });
    assert.equal((await send(`${base}/export?format=jsonl&${query("env")}`)).body, "{}\n");
    for (const [code, error] of [
      ["select(", /invalid jq expression/],
      ["last(repeat(1))", /ran for more than/],
      ['"x" * 200000000 | [., . + "a", . + "b"] | length', /it needed more than/],
      ['"x" * 5000000', /was stopped/],
    ]) {
      assert.match(jsonLines((await send(`${base}/scan?${query(code)}`)).body).at(-1).error ?? code, error);
    }
    // The evaluator has limits of its own, which make a bad record and do not end the scan.
    for (const [code, warning] of [
      ["def f: 1 + f; f", /recurses too deeply/],
      ['"x" * 1000000000 | length', /exceed 256 MiB/],
    ]) {
      const updates = jsonLines((await send(`${base}/scan?${query(code)}`)).body);
      assert.match(updates.flatMap((update) => update.warnings ?? []).join(), warning);
    }
    await eventually(() => assert.equal(childCount(pid), 0));
  });

  await check("a scan ends when it is cancelled or its tab closes", async () => {
    await eventually(async () => {
      await open(`${base}/records?in=jq&q=last(repeat(1))`);
      await shows("#scan-status", /searched 0 of 1|error/);
      // On a loaded machine, the expression's time limit can come first.
      await page.click("#toggle", { timeout: 5000 });
    });
    await shows("#scan-status", /Cancelled/);
    await page.getByRole("link", { name: "Continue the search" }).waitFor();
    const tab = await context.newPage();
    await tab.goto(`${base}/records?tail=on&in=jq&q=.`);
    await tab.locator("[data-state=live]").waitFor();
    await eventually(() => assert.equal(childCount(pid), 1));
    await tab.close();
    await eventually(() => assert.equal(childCount(pid), 0));
  });
}
