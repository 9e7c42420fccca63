// The live tail: its position, its gaps and its topic.

import assert from "node:assert/strict";
import { check, follow, klog, numbered, open, page, press, produce, shows, texts } from "./harness.mjs";
import { assertFits } from "./layout.mjs";
import { listed } from "./records.mjs";

const keys = (records) => records.map(({ key }) => key).toReversed();
const pause = () => Promise.all([page.waitForEvent("requestfailed", (request) => request.url().includes("/scan")), press("Pause")]);

export async function tailChecks({ origin, prefix }) {
  const tail = async (name, records, params = {}) => {
    const topic = `${prefix}-tail-${name}`;
    klog(`topic create ${topic} -p 1`);
    produce(topic, records);
    await open(`${origin}/topics/${topic}?${new URLSearchParams(params)}`);
    await follow("Live tail");
    await shows("#scan-status", /Live/);
    return topic;
  };

  await check("tail: a paused tail continues from its position, and marks each gap", async () => {
    const records = numbered(250);
    const topic = await tail("paused", []);
    await page.getByText("Waiting for records").waitFor();
    produce(topic, records.slice(0, 1));
    await shows("#rows .key", /^k0$/);
    produce(topic, records.slice(1, 2));
    await shows("#rows .key", /^k1 k0$/);
    await pause();
    produce(topic, records.slice(2, 72));
    assert.deepEqual(await texts("#rows .key"), ["k1", "k0"]);
    await press("Resume");
    await shows("#scan-status", /Live/);
    assert.deepEqual(await texts("#rows :is(.key, .gap)"), keys(records.slice(0, 72)));

    await pause();
    produce(topic, records.slice(72, 232));
    await press("Resume");
    await shows("#rows :is(.key, .gap)", /^k231 .* k132 Skipped 60 records · Show them k71 .* k0$/);
    const link = await page.locator(".gap a").evaluate(({ href }) => href);

    await pause();
    produce(topic, records.slice(232, 242));
    const tailUrl = page.url();
    await open(link);
    const skipped = await listed();
    await follow("Older");
    assert.deepEqual([...skipped, ...(await listed())], keys(records.slice(72, 132)));

    await open(`${tailUrl}&from=-53`);
    await shows("#rows :is(.key, .gap)", /^k241 .* k192 Skipped 3 records/);
    await pause();
    produce(topic, records.slice(242, 250));
    klog(`topic trim ${topic} -o 247 -y`);
    await press("Resume");
    await shows("#rows :is(.key, .gap)", /^k249 k248 k247 Partition 0: missed 5 records that the broker has deleted k241 /);
    await assertFits("tail-gaps");
  });

  await check("tail: its start is resolved once", async () => {
    const records = numbered(60);
    for (const [from, first] of [["end", 20], ["-10", 10]]) {
      const topic = await tail(`from${from}`, records.slice(0, 20), { from });
      produce(topic, records.slice(20));
      await shows("#rows .key", new RegExp(`^${keys(records.slice(first)).join(" ")}$`));
    }
  });

  await check("tail: it notices that its topic was recreated", async () => {
    const topic = await tail("recreated", numbered(3));
    await pause();
    klog(`topic delete ${topic} -y`);
    klog(`topic create ${topic} -p 1`);
    produce(topic, Array(5).fill({ key: "new", value: "" }));
    await press("Resume");
    await shows("#scan-error", /deleted and recreated/);
    await page.locator("summary").first().click();
    await shows(".record[open] p", /deleted and recreated/);
    await assertFits("tail-recreated");
    await follow("Start again");
    await shows("#rows .key", /^new new new new new$/);
    await shows("#scan-status", /Live/);
    klog(`topic delete ${topic} -y`);
    klog(`topic create ${topic} -p 1`);
    await shows("#scan-error", /deleted and recreated|does not exist/);
  });
}
