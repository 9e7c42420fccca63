// `klog rest` as web pages use it: EventSource, and pages of an origin that is not allowed.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { browser, check, consume, eventually, klog, numbered, produce, start } from "./harness.mjs";

/** Opens an empty page that has an origin of its own. */
async function openSite() {
  const server = http.createServer((_, response) => response.writeHead(200, { "content-type": "text/html" }).end("<title>Site</title>"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const origin = `http://127.0.0.1:${server.address().port}`;
  const tab = await browser.newPage();
  await tab.goto(origin);
  server.close();
  return { origin, tab };
}

async function startProxy(origin, address = "127.0.0.1:0") {
  const started = await start(["rest", "--listen", address, "--allow-origin", origin]);
  return { ...started, url: new URL(started.line) };
}

/** Opens an EventSource in the page, which collects the keys of its records. */
const listen = (tab, url) =>
  tab.evaluate((url) => {
    globalThis.keys = [];
    globalThis.source = new EventSource(url);
    globalThis.source.onmessage = (event) => globalThis.keys.push(JSON.parse(event.data).key);
  }, url);

const hasKeys = (tab, records) =>
  eventually(async () => assert.deepEqual((await tab.evaluate(() => globalThis.keys)).sort(), records.map((record) => record.key).sort()));
const isClosed = (tab) => eventually(async () => assert.ok(await tab.evaluate(() => globalThis.source.readyState === EventSource.CLOSED)));

export async function restChecks({ prefix }) {
  await check("rest: EventSource resumes after a restart of the proxy, without a gap or a repeat", async () => {
    const topic = `${prefix}-events`;
    const records = numbered(90);
    klog(`topic create ${topic} -p 12`);
    produce(topic, records.slice(0, 30));
    const { origin, tab } = await openSite();
    let proxy = await startProxy(origin);
    await listen(tab, `${proxy.url.origin}/topics/${topic}/records?follow=true`);
    await hasKeys(tab, records.slice(0, 30));

    await proxy.stop();
    produce(topic, records.slice(30, 60));
    proxy = await startProxy(origin, proxy.url.host);
    await hasKeys(tab, records.slice(0, 60));
    produce(topic, records.slice(60));
    await hasKeys(tab, records);

    // A stream with an end is not repeated.
    await tab.evaluate(() => globalThis.source.close());
    await listen(tab, `${proxy.url.origin}/topics/${topic}/records`);
    await isClosed(tab);
    await hasKeys(tab, records);
    await Promise.all([tab.close(), proxy.stop()]);
  });

  await check("rest: only a page of an allowed origin can produce and read", async () => {
    const topic = `${prefix}-origins`;
    klog(`topic create ${topic} -p 1`);
    const [allowed, foreign] = [await openSite(), await openSite()];
    const proxy = await startProxy(allowed.origin);
    const url = `${proxy.url.origin}/topics/${topic}`;
    const request = (site, url, options) =>
      site.tab.evaluate(([url, options]) => fetch(url, options).then((response) => response.status, () => "blocked"), [url, options]);
    const withPreflight = { method: "POST", headers: { "content-type": "application/json" }, body: '{"id":1}' };

    assert.equal(await request(allowed, url, withPreflight), 200);
    assert.equal(await request(allowed, `${url}/records`), 200);
    assert.equal(await request(foreign, url, withPreflight), "blocked");
    assert.equal(await request(foreign, `${url}/records`), "blocked");
    // The browser sends this request without asking, so only the proxy can refuse it.
    await request(foreign, url, { method: "POST", mode: "no-cors", body: "foreign" });
    await listen(foreign.tab, `${url}/records?follow=true`);
    await isClosed(foreign.tab);
    await hasKeys(foreign.tab, []);
    assert.deepEqual(consume(topic).map((record) => record.value), ['{"id":1}']);
    await Promise.all([allowed.tab.close(), foreign.tab.close(), proxy.stop()]);
  });
}
