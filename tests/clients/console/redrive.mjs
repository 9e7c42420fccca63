// Sending dead letters back to their topics.

import assert from "node:assert/strict";
import { check, consume, field, follow, klog, open, page, press, produce, runShownCommand, shows, submit } from "./harness.mjs";

/** Returns a record with the headers of Kafka Connect. */
export function deadLetter(topic, partition, n, error) {
  const errors = { topic, partition, offset: n, "exception.class.name": error };
  const headers = Object.entries(errors).map(([name, value]) => ({ name: `__connect.errors.${name}`, value: String(value) }));
  return { key: `k${n}`, value: `{"n":${n}}`, headers: [{ name: "trace", value: `t${n}` }, ...headers] };
}

export async function redriveChecks({ origin, prefix }) {
  await check("the list shows a dead letter's error, and its page redrives only that record", async () => {
    const [topic, dead] = ["refunds", "refunds-dlt"].map((name) => `${prefix}-${name}`);
    klog(`topic create ${topic} ${dead} -p 1`);
    produce(dead, [0, 1, 2].map((n) => deadLetter(topic, 0, n, "com.example.Timeout")));
    await open(`${origin}/topics/${dead}`);
    await shows("#rows .failure", /^Timeout Timeout Timeout$/);
    await open(`${origin}/topics/${dead}/records/0/1`);
    await follow("Redrive this record");
    await submit("Send 1 record");
    await shows("#toasts", /Sent 1 record/);
    assert.deepEqual(consume(topic).map(({ key }) => key), ["k1"]);
  });

  await check("a redrive sends what its preview counted, and each record once", async () => {
    const [topic, dead, other] = ["orders", "orders-dlt", "parked"].map((name) => `${prefix}-${name}`);
    const letter = (n) => deadLetter(topic, n % 2, n, n < 4 ? "Timeout" : "<b>Invalid</b>");
    const sent = (to = topic) => consume(to).map(({ partition, key }) => `${partition}:${key}`).sort().join(" ");
    klog(`topic create ${topic} -p 2`);
    klog(`topic create ${dead} ${other} -p 1`);
    produce(dead, [0, 1, 2, 3, 4, 5].map(letter));
    await open(`${origin}/topics/${dead}`);
    await follow("Redrive");
    await submit("Preview");
    await shows("#plan tbody td", new RegExp(`^${topic} Timeout 4 ${topic} <b>Invalid</b> 2$`));

    await page.selectOption("#search-in", "jq");
    await field("Expression").fill(".value.n < 2");
    assert.equal(await page.locator("#plan").count(), 0);
    assert.match(await page.textContent("#command"), /^# preview/);
    await submit("Preview");
    assert.match(await runShownCommand(`${await page.textContent("#command")} --dry-run`), /\t2\tTimeout/);
    assert.equal(sent(), "");
    produce(dead, [letter(0)]);
    await submit("Send 2 records");
    await shows("#toasts", /Sent 2 records/);
    assert.equal(sent(), "0:k0 1:k1");
    assert.deepEqual(consume(topic).flatMap(({ headers }) => headers.map(({ name }) => name)), ["trace", "trace"]);

    await open(`${origin}/topics/${dead}/redrive?preview=on&to=6`);
    await shows("#plan", /Skipping 2 records/);
    klog(`topic redrive ${dead} --grep k:k2 -y`);
    await press("Send 4 records");
    await shows("#plan [role=alert]", /changed since the preview/);
    await submit("Preview");
    await submit("Send 3 records");
    assert.equal(sent(), "0:k0 0:k2 0:k4 1:k1 1:k3 1:k5");

    produce(dead, [{ key: "lost", value: "no headers" }]);
    await follow("Redrive");
    await submit("Preview");
    await shows("form [role=alert]", /offset 7: no header names its original topic enter a target topic(?!.*--)/);
    await field("Target topic").fill(other);
    await field("From").fill("5");
    await page.check("[name=again]");
    await submit("Preview");
    await submit("Send 3 records");
    assert.equal(sent(other), "0:k0 0:k5 0:lost");
  });

  await check("a redrive preview counts only matches, and belongs to one topic id", async () => {
    const [topic, dead] = ["bills", "bills-dlt"].map((name) => `${prefix}-${name}`);
    const fill = () => produce(dead, [0, 1].map((n) => deadLetter(topic, 0, n, "Timeout")));
    klog(`topic create ${topic} ${dead} -p 1`);
    fill();
    await open(`${origin}/topics/${dead}/redrive?preview=on`);
    klog(`topic delete ${dead} -y`);
    klog(`topic create ${dead} -p 1`);
    fill();
    await press("Send 2 records");
    await shows("#plan [role=alert]", /deleted and recreated.*Nothing was sent/);
    assert.deepEqual(consume(topic), []);

    klog(`topic redrive ${dead} -y`);
    await open(`${origin}/topics/${dead}/redrive?preview=on&in=key&q=k1`);
    await shows("#plan", /Skipping 1 record that/);
    await open(`${origin}/topics/${dead}/redrive?preview=on&in=key&q=absent`);
    await shows("#plan", /Nothing has changed yet No records match/);
  });

  await check("a redrive replaces newer state only on request", async () => {
    const [topic, dead] = ["users", "users-dlt"].map((name) => `${prefix}-${name}`);
    klog(`topic create ${topic} -p 1 -c cleanup.policy=compact`);
    klog(`topic create ${dead} -p 2`);
    produce(topic, [{ key: "k0", value: "old" }, { key: "k0", value: "new" }]);
    produce(dead, [0, 1].map((partition) => ({ ...deadLetter(topic, 0, 0, "Timeout"), partition })));
    await open(`${origin}/topics/${dead}/redrive`);
    await field("Partition").fill("1");
    await submit("Preview");
    await shows("#plan", /reading the compacted target .* Holding back 1 record.* no records to send/);
    await page.check("[name=overwrite]");
    await submit("Preview");
    assert.match(await page.textContent("#command"), /-p 1 --overwrite/);
    await submit("Send 1 record");
    assert.equal(consume(topic).length, 3);
  });
}
