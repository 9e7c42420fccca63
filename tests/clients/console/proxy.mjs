// The console under a path prefix, behind reverse proxies that keep or remove it.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { check, consume, field, follow, klog, open, page, send, shows, start, startConsole, submit } from "./harness.mjs";
import { listed } from "./records.mjs";

const PREFIX = "/tools/kafka";

/** Like nginx by default, the proxy replaces the Host header. It records the requests that leave the prefix. */
async function startProxy({ removesPrefix }) {
  const proxy = { upstream: "", escaped: [] };
  const server = http.createServer((request, response) => {
    if (!request.url.startsWith(PREFIX)) {
      proxy.escaped.push(request.url);
      return response.writeHead(404).end();
    }
    const url = `http://${proxy.upstream}${request.url.slice(removesPrefix ? PREFIX.length : 0)}`;
    const forwarded = http.request(url, { method: request.method, headers: { ...request.headers, host: proxy.upstream }, agent: false });
    forwarded.on("response", (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
    forwarded.on("error", () => response.destroy());
    request.pipe(forwarded);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return Object.assign(proxy, { url: `http://127.0.0.1:${server.address().port}${PREFIX}` });
}

/** Uses links, forms, the record stream and a row's details. */
async function work(proxy, topic) {
  await follow("Topics");
  await follow("Create topic");
  await field("Name").fill(topic);
  await submit("Create topic");
  await open(page.url());
  await follow("Produce");
  await field("Value").fill("proxied");
  await submit("Produce record");
  assert.deepEqual(await listed(".value"), ["proxied"]);
  await page.click("summary");
  await follow("Edit and resend");
  await submit("Produce record");
  assert.equal(consume(topic).length, 2);
  for (const section of ["Partitions", "Consumers", "Configs", "Groups", "Schemas", "Brokers", "Users", "ACLs", "Cluster"]) {
    await follow(section);
    const urls = await page.$$eval("[href], [src], [action], [formaction]", (elements) =>
      elements.map((element) => ["href", "src", "action", "formaction"].map((name) => element.getAttribute(name)).find(Boolean)));
    assert.deepEqual(urls.filter((url) => !new URL(url, page.url()).href.startsWith(`${proxy.url}/`)), [], section);
  }
  assert.deepEqual(proxy.escaped, []);
  klog(`topic delete ${topic} -y`);
}

export async function proxyChecks({ origin, prefix }) {
  await check("a proxy that removes its prefix needs no configuration", async () => {
    const proxy = Object.assign(await startProxy({ removesPrefix: true }), { upstream: new URL(origin).host });
    await open(`${proxy.url}/`);
    await work(proxy, `${prefix}-removed`);
  });

  await check("with a public URL, a removed prefix needs no final slash", async () => {
    const proxy = await startProxy({ removesPrefix: true });
    const server = await start(`console --listen 127.0.0.1:0 --json --public-url ${proxy.url} -X default.api.timeout.ms=30000`);
    const { url, address } = JSON.parse(server.line);
    proxy.upstream = address;
    await page.goto(`${proxy.url}${new URL(url).search}`, { waitUntil: "commit" });
    await shows("h1", /Cluster/);
    assert.equal(page.url(), `${proxy.url}/`);
    assert.deepEqual(proxy.escaped, []);
    await page.goto("about:blank");
    await server.stop();
  });

  await check("with a public URL, a proxy may keep its prefix and host name", async () => {
    const proxy = await startProxy({ removesPrefix: false });
    const server = await start(`console --listen 127.0.0.1:0 --json --public-url ${proxy.url}/ -X default.api.timeout.ms=30000`);
    const { url, address } = JSON.parse(server.line);
    const token = new URL(url).searchParams.get("token");
    proxy.upstream = address;
    assert.equal((await page.goto(`${proxy.url}/groups/show`)).status(), 401);
    await page.goto(`${proxy.url}?token=${token}`, { waitUntil: "commit" });
    await shows("h1", /Cluster/);
    assert.equal(page.url(), `${proxy.url}/`);
    await work(proxy, `${prefix}-kept`);

    const headers = { host: "ops.example.com", authorization: `Bearer ${token}` };
    for (const [from, status] of [[new URL(url).origin, 200], ["http://other.invalid", 403]]) {
      assert.equal((await send(`http://${address}/create-topic`, { ...headers, origin: from }, { topic: "t", preview: "on" })).status, status);
    }
    await page.goto("about:blank");
    await server.stop();
    for (const [given, error] of [["/kafka", /expected a URL/], ["http://localhost/topics", /another prefix/], ["http://localhost/a;b", /only/]]) {
      await assert.rejects(startConsole(["--public-url", given]), error);
    }
  });
}
