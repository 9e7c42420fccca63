// Node faults and request faults in a local cluster, as the replica picture and the cluster overview show them.

import assert from "node:assert/strict";
import { check, context, eventually, follow, klog, numbered, open, page, press, produce, send, shows } from "./harness.mjs";

export async function faultChecks({ origin, prefix }) {
  await check("request faults are shown with their hits, and removed", async () => {
    const topic = `${prefix}-faulty`;
    klog(`topic create ${topic} -p 1`);
    await open(`${origin}/topics`);
    klog(`cluster fault add --api Produce --topic ${topic} --error NOT_ENOUGH_REPLICAS --times 2`);
    klog(["cluster", "fault", "add", "--api", "Fetch", "--client-id", "<b>billing", "--delay", "2s"]);
    await follow("2 request faults");
    await shows("#faults tbody", /topic=\S+-faulty error NOT_ENOUGH_REPLICAS active 0 of 2 .*<b>billing.* delay 2s active 0 /);
    produce(topic, numbered(1));
    await shows("#faults tbody", /used up 2 of 2/);
    await shows(".target", /1 request fault/);
    for (const { id } of JSON.parse(klog(`cluster fault list --json`)).faults) await press(`Remove fault ${id}`);
    await page.locator("#faults").waitFor({ state: "detached" });
    assert.deepEqual(JSON.parse(klog(`cluster fault list --json`)).faults, []);
  });

  await check("killing a leader shows the election and the catch-up", async () => {
    const topic = `${prefix}-failover`;
    klog(`topic create ${topic} -p 1 -r 3`);
    produce(topic, numbered(5));
    await open(`${origin}/topics/${topic}/partitions`);
    await shows(".replica b", /^5 5 5$/);
    const leader = await page.getAttribute("[data-role=leader]", "data-node");
    await press(`Kill node ${leader}`);
    await page.locator(`[data-role=leader]:not([data-node="${leader}"])`).waitFor();
    assert.match((await send(`${origin}/nodes/${leader}/pause`, { origin }, {})).body, /cannot pause node \d: .*killed/);
    produce(topic, numbered(20));
    await shows(`[data-node="${leader}"]`, /offline \S+s ago: 5 at most 20 behind/);

    // Below min.insync.replicas the high watermark stops, so the log ends move ahead of it.
    klog(`topic config set ${topic} min.insync.replicas=3`);
    const end = await eventually(async () => {
      const offset = klog(`produce ${topic} --acks 1 --report %o`, "uncommitted\n");
      const end = Number(offset) + 1;
      await shows("[data-role=leader] b", new RegExp(`^${end}$`));
      assert.ok(Number(await page.locator("#partition-0 b").first().textContent()) < end);
      return end;
    });
    await press(`Start node ${leader}`);
    await shows("#partition-0 b", new RegExp(`^${end} ${end} ${end} ${end}$`));
    await shows(".stats", /healthy/);
  });

  await check("the overview charts throughput, and pauses, isolates and heals nodes", async () => {
    await open(origin);
    await page.locator(".chart polygon:visible").nth(1).waitFor();
    for (const [fault, state, repair] of [["Pause", "paused", "Resume"], ["Isolate", "isolated", "Heal"]]) {
      await press(`${fault} node 1`);
      await shows("#node-1", new RegExp(state));
      await shows(".stats", /2 of 3.*Node [23]/);
      await press(`${repair} node 1`);
      await shows(".stats", /3 of 3/);
    }
  });

  await check("a double click on Start is one action", async () => {
    klog("cluster kill 3");
    await open(origin);
    const posts = [];
    const record = (request) => request.method() === "POST" && posts.push(new URL(request.url()).pathname);
    page.on("request", record);
    await page.getByRole("button", { name: "Start node 3" }).hover();
    const click = async (clickCount) => {
      await page.mouse.down({ clickCount });
      await page.mouse.up({ clickCount });
    };
    await click(1);
    await page.locator("[aria-label='Kill node 3']:not([aria-busy], [aria-disabled])").hover();
    await click(2);
    await shows(".stats", /3 of 3/);
    page.off("request", record);
    assert.deepEqual(posts, ["/nodes/3/start"]);
  });

  await check("pages report that the brokers are down, and recover", async () => {
    const form = await context.newPage();
    await form.goto(`${origin}/acls/add`);
    await open(origin);
    klog("cluster kill 1 2 3");
    await form.locator("#outdated", { hasText: "No node is running" }).waitFor();
    const tab = await context.newPage();
    await eventually(async () => assert.equal((await tab.goto(`${origin}/groups`)).status(), 503));
    assert.match(await tab.textContent("#error"), /127\.0\.0\.1/);
    await shows(".heading", /unreachable/);
    for (const node of [1, 2, 3]) {
      await press(`Start node ${node}`);
      await shows(`#node-${node}`, /Kill/);
    }
    await tab.getByRole("heading", { name: "Groups", exact: true }).waitFor();
    await form.locator("#outdated").waitFor({ state: "hidden" });
    await Promise.all([tab.close(), form.close()]);
  });
}
