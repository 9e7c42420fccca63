// Browsing, searching, tailing, producing and exporting records.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import {
  check, consume, field, follow, jsonLines, klog, navigate, numbered, open, page, press, produce, runShownCommand, send, shows, submit, texts,
} from "./harness.mjs";
import { assertFits } from "./layout.mjs";

const HTML = `</textarea></code><img src=x onerror="window.ran=1"><script>window.ran=1</script>`;
const AWKWARD = [
  { key: HTML, value: HTML, headers: [{ name: HTML, value: HTML }] },
  { key: null, value: "", headers: [] },
  { key: "", value: null, headers: [] },
  { key: "=1+1", value: '{"id":9223372036854775807,"price":1.10}', headers: [] },
  {
    key: "\n it's é\n",
    value_b64: "AP+ACg0=",
    headers: [{ name: "a", value: null }, { name: "a", value: "" }, { name_b64: "/w==", value: "x\r\ny" }, { name: "", value: "\u0000" }],
  },
];

const contents = (record) => Object.fromEntries(Object.entries(record).filter(([name]) => /^(key|value|headers)/.test(name)));

export async function listed(column = ".key") {
  await page.locator("#records[data-state=done]").waitFor();
  return texts(`#rows ${column}`);
}

const choose = (name, value) => navigate(() => page.selectOption(`[name=${name}]`, value));

async function download(name) {
  const [file] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name }).click()]);
  return readFileSync(await file.path());
}

export async function recordChecks({ origin, prefix }) {
  const [many, odd, copies] = ["many", "odd", "copies"].map((name) => `${prefix}-${name}`);
  const records = (topic, params) => open(`${origin}/topics/${topic}/records?${new URLSearchParams(params)}`);
  const epoch = Date.now() - 3_600_000;
  klog(`topic create ${many} -p 3`);
  klog(`topic create ${odd} ${copies} -p 1`);
  const stamped = numbered(120).map((record, n) => ({ ...record, timestamp: epoch + n * 1000, headers: [{ name: "trace", value: `t${n}` }] }));
  // The transaction leaves a marker at the end of each partition.
  produce(many, stamped, ["--txn", prefix, "-z", "zstd"]);
  klog(`consume ${many} -c 120`);
  produce(odd, AWKWARD);

  await check("pages list each record once, newest or oldest first", async () => {
    const allPages = async (label) => {
      const keys = await listed();
      while (await page.locator("#next").isVisible()) {
        await follow(label);
        keys.push(...(await listed()));
      }
      return keys;
    };
    const keys = stamped.map(({ key }) => key);
    await records(many);
    assert.deepEqual(await allPages("Older"), keys.toReversed());
    await choose("order", "oldest");
    assert.deepEqual(jsonLines(await runShownCommand()).map(({ key }) => key), keys.slice(0, 50));
    assert.deepEqual(await allPages("Newer"), keys);
    await records(many, { order: "oldest", from: `@${epoch + 5000}`, to: `@${epoch + 110_000}`, in: "key", q: "[^3]$" });
    assert.deepEqual(await allPages("Newer"), keys.slice(5, 110).filter((key) => !key.endsWith("3")));
  });

  await check("a time from the list selects its record", async () => {
    await records(many);
    const times = await listed("summary > :first-child");
    await field("From").fill(times[3]);
    await field("Before").fill(`${times[1]} UTC`);
    await submit("Search");
    assert.deepEqual(await listed(), ["k117", "k116"]);
    assert.equal(jsonLines(await runShownCommand()).length, 2);
  });

  await check("a start time hides older records that follow it, as its command does", async () => {
    const topic = `${prefix}-unordered`;
    klog(`topic create ${topic} -p 1`);
    produce(topic, [5, 0, 6].map((n) => ({ key: `k${n}`, value: "", timestamp: epoch + n })));
    await records(topic, { from: `@${epoch + 5}` });
    assert.deepEqual(await listed(), ["k6", "k5"]);
    assert.deepEqual(jsonLines(await runShownCommand()).map(({ key }) => key), ["k5", "k6"]);
  });

  await check("a search matches text that JSON escapes", async () => {
    const topic = `${prefix}-escapes`;
    klog(`topic create ${topic} -p 1`);
    produce(topic, [String.raw`{"name":"M\u00fcller"}`, '{"name":"Müller"}', '{"name":"Muller"}'].map((value, n) => ({ key: `k${n}`, value })));
    await records(topic, { q: "Müller" });
    assert.deepEqual(await listed(), ["k1", "k0"]);
    assert.equal(jsonLines(await runShownCommand()).length, 2);
  });

  await check("keys and values are shown, searched and resent in the selected formats", async () => {
    const topic = `${prefix}-formats`;
    const long = (number) => Buffer.from(number.toString(16).padStart(16, "0"), "hex").toString("base64");
    klog(`topic create ${topic} -p 1`);
    produce(topic, [7, 300].map((n) => ({ key_b64: long(n), value: "hi", headers: [{ name: "at", value_b64: long(n) }] })));
    await records(topic);
    await choose("key_format", "int64");
    await choose("value_format", "hex");
    await field("Expression").fill("^300$");
    await page.selectOption("#search-in", "key");
    await submit("Search");
    assert.deepEqual(await listed(":is(.key, .value)"), ["300", "hex68 69"]);
    assert.deepEqual(jsonLines(await runShownCommand()).map(({ key }) => key), [300]);
    assert.equal(JSON.parse(await download("JSON lines")).key, 300);
    await page.click("summary");
    await shows(".record-detail :is(pre, dd)", /^300 0000 68 69 hi .*01 2c = 300$/);
    await follow("Edit and resend");
    await submit("Produce record");
    const [, original, copy] = consume(topic).map(contents);
    assert.deepEqual(copy, original);
    await records(topic, { value_format: "double" });
    assert.deepEqual(await listed(".value"), ["hi", "hi", "hi"]);
    await shows("#scan-warnings", /cannot be decoded.*double/);
  });

  await check("searches and ranges find what their command finds", async () => {
    await records(many);
    await page.selectOption("#search-in", "key");
    await field("Expression").fill("^k11[89]$");
    await submit("Search");
    assert.deepEqual(await listed(), ["k119", "k118"]);
    for (const [topic, params, expected] of [
      [many, { in: "value", q: `"n":7}|it's $(false)` }, ["k7"]],
      [many, { in: "header", q: "trace:^t0$" }, ["k0"]],
      [many, { in: "jq", q: "select(.value.n == 5) # comment" }, ["k5"]],
      [many, { from: new Date(epoch + 10_000).toISOString(), to: `@${epoch + 12_000}` }, ["k11", "k10"]],
      [many, { from: new Date(epoch + 10_000).toISOString(), to: "+2s" }, ["k11", "k10"]],
      [odd, { partition: 0, from: "-2", to: "4" }, ["=1+1"]],
      [many, { q: "absent" }, []],
    ]) {
      await records(topic, params);
      assert.deepEqual(await listed(), expected);
      assert.deepEqual(jsonLines(await runShownCommand()).map(({ key }) => key).sort(), expected.toSorted());
    }
    await page.getByText("No matching records").waitFor();
    await records(many, { from: "soon" });
    await shows("#scan-error", /invalid position 'soon'/);
    for (const params of [{ q: "(" }, { in: "header", q: "trace:(" }, { in: "jq", q: "no_such_function" }]) {
      await records(many, params);
      await shows("#scan-error", /^invalid (regular|jq) expression(?!.*--)/);
    }
  });

  await check("HTML stays text, numbers stay exact, and null, empty and binary differ", async () => {
    await records(odd);
    assert.deepEqual(await listed(".value"), ["hex00 ff 80 0a 0d", AWKWARD[3].value, "null", "empty", HTML]);
    for (const row of await page.locator("summary").all()) await row.click();
    await page.locator(".record-detail").nth(4).waitFor();
    await shows(".record-detail", /0000 00 ff 80 0a 0d.*"id": 9223372036854775807, "price": 1\.10/);
    assert.deepEqual(await texts(".record:last-child :is(pre, dt, dd)"), [HTML, HTML, HTML, HTML]);
    assert.equal(await page.locator("main img, main script").count(), 0);
    await records(odd, { in: "jq", q: ".value.id | values" });
    assert.deepEqual(await listed(".value"), ["jq9223372036854775807"]);
    await shows("#scan-warnings", /expression fails.*offset 0/);
  });

  await check("resending to another topic keeps every byte", async () => {
    for (const offset of AWKWARD.keys()) {
      await open(`${origin}/topics/${odd}/produce?partition=0&offset=${offset}`);
      await page.fill("[name=topic]", copies);
      await shows("#command", new RegExp(`produce ${copies}`));
      await runShownCommand();
      await submit("Produce record");
    }
    assert.deepEqual(consume(copies).map(contents), AWKWARD.flatMap((record) => [record, record]));
  });

  await check("the produce form keeps its input after an error", async () => {
    await open(`${origin}/topics/${copies}/produce`);
    await page.click(".null-note:visible");
    await page.keyboard.insertText("k");
    await field("Value").fill("two\nlines");
    await press("Add header");
    await field("Header name").fill("h");
    await field("Header value encoding").selectOption("hex");
    await field("Header value").fill("f");
    await press("Produce record");
    await shows("form [role=alert]", /invalid header value/);
    await field("Header value").fill("ff");
    await submit("Produce record");
    assert.deepEqual(contents(consume(copies).at(-1)), { key: "k", value: "two\nlines", headers: [{ name: "h", value_b64: "/w==" }] });
  });

  await check("exports are complete, and CSV has no formulas", async () => {
    await records(odd);
    assert.equal(String(await download("JSON lines")), klog(`consume ${odd} -e -J`));
    assert.match(String(await download("CSV")), /^\ufefftopic,partition,.*,'=1\+1,/s);
    assert.equal(jsonLines((await send(`${origin}/topics/${many}/export?format=jsonl`)).body).length, 120);
    assert.match((await send(`${origin}/topics/${odd}/export?format=csv&from=3&to=4&in=jq&q={key}`)).body, /key\n'=1\+1\n$/);
    assert.equal((await send(`${origin}/topics/${odd}/export?format=jsonl&raw=on&in=jq&q=select(true)`)).body, klog(`consume ${odd} -e -J`));
    assert.match((await send(`${origin}/topics/${odd}/export?format=jsonl&raw=on&in=jq&q=.value.id`)).body, /failed at \S+-0, offset 0/);
    await open(`${origin}/topics/${odd}/records/0/4`);
    assert.equal((await download("Download the value")).toString("base64"), AWKWARD[4].value_b64);
  });

  await check("the live tail uses a filter that was not submitted, and an export is the list", async () => {
    await records(many, { q: '"n":8}' });
    await listed();
    await field("Expression").fill('"n":7}');
    assert.deepEqual(jsonLines(String(await download("JSON lines"))).map(({ key }) => key), ["k8"]);
    await follow("Live tail");
    await shows("#scan-status", /Live/);
    assert.deepEqual(await texts("#rows .key"), ["k7"]);
  });

  await check("an export keeps the offsets of the first page, and says what was deleted since", async () => {
    const topic = `${prefix}-trimmed`;
    klog(`topic create ${topic} -p 1`);
    produce(topic, numbered(60));
    await records(topic, { q: "n" });
    await shows("#scan-status", /60 matches in total/);
    produce(topic, numbered(5));
    await follow("Older");
    await shows("#scan-status", /^10 records · 60 matches in total/);
    assert.equal(jsonLines(String(await download("JSON lines"))).length, 60);
    assert.equal(await page.textContent("#export-warning"), "");
    klog(`topic trim ${topic} -o 25 -y`);
    assert.equal(jsonLines(String(await download("JSON lines"))).length, 35);
    await shows("#export-warning", /has 35 records, but the list had 60.*deleted 25 offsets/);
    await assertFits("export-incomplete");
  });

  await check("an export that fails late says why, and saves nothing", async () => {
    const topic = `${prefix}-late`;
    klog(`topic create ${topic} -p 1`);
    produce(topic, [...Array(300).fill({ value: JSON.stringify({ n: 1, pad: "x".repeat(1000) }) }), { value: '{"n":"text"}' }]);
    await records(topic, { in: "jq", q: ".value | .n -= 1" });
    const downloads = [];
    page.once("download", (file) => downloads.push(file));
    await press("CSV", "link");
    await shows("#export-error", /no file was saved: .*offset 300/);
    assert.deepEqual(downloads, []);
    await assertFits("export-failed");
  });

  await check("a finished search shows its total on each page", async () => {
    await records(many, { in: "key", q: "[^3]$" });
    await shows("#scan-status", /^50 records · 108 matches in total$/);
    await assertFits("search-total");
    await follow("Older");
    await follow("Older");
    await shows("#scan-status", /^8 records · 108 matches in total$/);
  });
}
