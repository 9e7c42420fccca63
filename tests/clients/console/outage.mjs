// An outage of three nodes that the console does not know as a local cluster, so only their responses reveal it.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { check, eventually, field, klog, numbered, open, page, press, produce, run, send, shows, startConsole, texts } from "./harness.mjs";
import { assertFits } from "./layout.mjs";

function control(action, ...nodes) {
  const program = process.env.KLOG_NODE_CONTROL;
  if (program) nodes.forEach((node) => run(program, [action, String(node)]));
  else klog(["cluster", action, ...nodes.map(String)]);
}

const runs = () => page.locator(".chart").first().locator("polygon").count();

export async function outageChecks({ prefix }) {
  await check("outage: a cluster that is not local is never shown as better than it is", async () => {
    const topic = `${prefix}-outage`;
    const empty = mkdtempSync(join(tmpdir(), "klog-console-"));
    process.on("exit", () => rmSync(empty, { recursive: true }));
    await eventually(() => klog("cluster health"));
    klog(`topic create ${topic} -p 3 -r 3 -c min.insync.replicas=2`);
    produce(topic, numbered(9));
    klog(`group reset ${topic} -t ${topic} --to 0 -y`);
    klog("config set log.cleaner.backoff.ms=20000 --broker 3");
    const { origin, stop } = await startConsole(["-X", "default.api.timeout.ms=8000"], { XDG_DATA_HOME: empty });
    const headers = { origin, accept: "application/json" };
    await open(origin);
    await shows(".target small", /^Brokers$/);
    await shows(".heading, .stats", /healthy.*3 of 3/);
    await shows(".chart strong", /^\d/);

    control("kill", 3);
    await shows(".stats", /2 of 3.*Node [12]/);
    await eventually(async () => {
      const url = `${origin}/configs/log.cleaner.backoff.ms?broker=1`;
      const { state } = JSON.parse((await send(url, headers, { value: "30s" })).body);
      const { body } = await send(url, headers, { value: "30s", confirmed: state });
      assert.match(body, /default of log.cleaner.backoff.ms\\nNode 3 could not be checked/);
    });
    await open(`${origin}/configs?broker=3`);
    await shows(".empty", /The node is down\s?Node 3 is (unreachable|missing)/);
    await assertFits("node-down");
    control("start", 3);
    await shows("[id='config-log.cleaner.backoff.ms']", /20000.*this node/);

    // Without a quorum, the metadata keeps listing a dead node as live and in sync.
    await open(origin);
    await shows(".heading", /healthy/);
    control("kill", 2, 3);
    await shows(".heading, .stats", /no controller.*1 of 3/);
    await shows("#node-2, #node-3", /^( ?Node [23] (unreachable|offline) \S+ 0 0 of \d+ – ?){2}$/);
    await shows("#outdated", /metadata may be outdated. Node [23] is unreachable: .*127\.0\.0\.1/);
    await shows(".chart strong", /^– –$/);
    await assertFits("no-quorum");
    await open(`${origin}/topics/${topic}/partitions`);
    assert.deepEqual(await texts(".replica:not([data-node='1']) .role"), Array(6).fill("offline"));
    await shows("#outdated", /may be outdated/);
    await assertFits("no-quorum-partitions");
    await open(`${origin}/topics?q=${topic}`);
    assert.doesNotMatch(await page.textContent("tbody"), /healthy/);
    await assertFits("no-quorum-topics");
    await open(`${origin}/users/edit`);
    await shows("#outdated", /may be outdated/);
    await open(`${origin}/groups?q=no-such-group`);
    await shows("[data-live]", /groups of node \d are missing.*The groups cannot be listed/);
    await assertFits("no-quorum-groups");
    const { body } = await send(`${origin}/produce`, headers, { topic, key_encoding: "null", value_encoding: "hex", value: "00" });
    assert.match(body, /outcome is unknown|was not sent/);

    await open(`${origin}/topics/${topic}/produce`);
    control("kill", 1);
    await field("Value").fill("never sent");
    await press("Produce record");
    await shows("form [role=alert]", /127\.0\.0\.1.*The record was not sent/);
    await open(origin);
    await shows(".heading, .stats", /unreachable.*0 of \d/);
    await shows(".chart strong", /^– –$/);
    const before = await runs();
    await assertFits("all-down");

    control("start", 1, 2, 3);
    await shows(".heading, .stats", /healthy.*3 of 3/);
    await shows(".chart strong", /^\d/);
    await eventually(async () => assert.ok((await runs()) > before, "the chart has a gap"));
    await assertFits("recovered");
    assert.doesNotMatch(klog(`consume ${topic} -e`), /never sent/);
    await stop();
  });
}
