// The pages for topics, groups and schemas.

import assert from "node:assert/strict";
import {
  check, consume, eventually, field, follow, klog, numbered, open, page, press, produce, runShownCommand, shows, start, submit,
} from "./harness.mjs";
import { listed } from "./records.mjs";

export async function adminChecks({ origin, prefix }) {
  await check("a topic is created, configured, grown and deleted", async () => {
    const topic = `${prefix}-form`;
    const retention = () => klog(`topic config get ${topic} retention.ms`);
    await open(`${origin}/topics`);
    await follow("Create topic");
    await field("Name").fill(topic);
    await field("Partitions").fill("2");
    await page.fill("[name=configs]", "retention.ms = 7200000\n");
    await submit("Create topic");
    await shows("#partition-1", /leader.*Log end 0/);

    await follow("Configs");
    await follow("Edit retention.ms");
    await field("Value").fill("3600000");
    const [dialog] = await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog.dismiss().then(() => dialog)), press("Save")]);
    assert.match(dialog.message(), /may delete existing records/);
    await eventually(() => assert.match(retention(), /7200000/));
    page.on("dialog", (dialog) => dialog.accept());
    await submit("Save");
    await shows("tbody", /retention.ms 3600000 1 h topic/);
    await follow("Edit retention.ms");
    await page.check("[name=unset]");
    await submit("Save");
    await eventually(() => assert.match(retention(), /604800000/));
    page.removeAllListeners("dialog");

    await follow("Manage");
    await submit("Add partitions");
    await shows("#partition-2", /leader/);
    await follow("Manage");
    await page.fill("[name=confirm]", "other");
    await press("Delete topic");
    await shows("form [role=alert]", /to confirm the deletion/);
    await page.fill("[name=confirm]", topic);
    await submit("Delete topic");
    await eventually(() => assert.ok(!klog("topic list --names").includes(topic)));
  });

  await check("the keyboard works, and live updates keep focus and selection", async () => {
    const stem = `${prefix}-keys`;
    klog(`topic create ${stem}-b -p 1`);
    await open(origin);
    await Promise.all([page.waitForEvent("load"), page.keyboard.type("gt")]);
    await page.keyboard.press("/");
    await page.keyboard.insertText(stem);
    await shows("[data-row]", new RegExp(`^${stem}-b$`));
    await page.locator("#main").press("j");
    await page.evaluate(() => getSelection().selectAllChildren(document.activeElement));
    klog(`topic create ${stem}-a -p 1`);
    produce(`${stem}-b`, numbered(7));
    await shows("tbody a", new RegExp(`^${stem}-a 0 ${stem}-b 7$`));
    assert.deepEqual(await page.evaluate(() => [document.activeElement.textContent, String(getSelection())]), [`${stem}-b`, `${stem}-b`]);
    assert.match(await runShownCommand(), /keys-b/);
    await press("Switch theme");
    await page.reload();
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), "dark");
  });

  await check("a group shows members and lag, and a reset applies only its preview", async () => {
    const [topic, group] = [`${prefix}-lag`, `${prefix} <b>it's</b> ../$HOME&#?`];
    klog(`topic create ${topic} -p 1`);
    produce(topic, numbered(10));
    const member = await start(["consume", topic, "-g", group, "-X", "client.id=<i>worker</i>"]);
    await open(`${origin}/groups?q=${prefix}`);
    await follow(group);
    await shows("#members", new RegExp(`<i>worker</i>.*${topic} 0`));
    await shows("#offsets .num", /0 10 10 0$/);
    assert.ok((await runShownCommand()).includes(topic));
    await follow("Reset offsets");
    await submit("Preview");
    await shows("form [role=alert]", /active/);
    await member.stop();

    await field("Reset to").fill("-4");
    await submit("Preview");
    await shows("#plan", /replays 4/);
    klog(["group", "reset", group, "--to=-1", "-y"]);
    await press("Reset 1 partition");
    await shows("#plan [role=alert]", /changed since the preview/);
    await submit("Preview");
    await submit("Reset 1 partition");
    await shows("#offsets .num", /0 5 10 5$/);
    await page.locator(".chart polygon").waitFor();
  });

  await check("a share group shows members and lag, and is reset", async () => {
    const name = `${prefix}-share`;
    klog(`topic create ${name} -p 1`);
    produce(name, numbered(6));
    const member = await start(`consume ${name} --share ${name} -o start`);
    await open(`${origin}/groups?q=${name}`);
    await shows("tbody .badge", /Stable share/);
    await follow(name);
    await shows("#members", new RegExp(`${name} 0`));
    await shows("#offsets .num", /Start offset.* 6 0$/);
    await member.stop();
    await shows("#members", /no active members/);
    await follow("Reset offsets");
    await submit("Preview");
    await submit("Reset 1 partition");
    await shows("#offsets .num", /0 0 6 6$/);
  });
}

export async function schemaChecks({ origin, prefix }) {
  const topic = `${prefix}-avro`;
  const fields = [{ name: "id", type: "long" }, { name: "note", type: "string", default: "<b>" }];
  for (const count of [1, 2]) {
    klog(`schema register ${topic}-value - --type avro`, JSON.stringify({ type: "record", name: "Order", fields: fields.slice(0, count) }));
  }

  await check("schema versions are listed and compared", async () => {
    await open(`${origin}/schemas`);
    await follow(`${topic}-value`);
    await submit("Compare");
    await shows(".diff .added", /"name": "note".*"<b>"/);
    await follow("Version 1");
    assert.deepEqual(JSON.parse(await page.textContent(".diff")), JSON.parse(await runShownCommand()));
  });

  await check("records with a schema are produced, decoded, searched and resent", async () => {
    const value = '{"id":9007199254740993,"note":"first"}';
    klog(`topic create ${topic} -p 1`);
    await open(`${origin}/topics/${topic}/produce`);
    await field("Value encoding").selectOption("schema");
    await field("Value").fill(value);
    await submit("Produce record");
    assert.deepEqual(await listed(".value"), [value]);
    await page.click("summary");
    await follow("Edit and resend");
    await field("Value").fill(value.replace("first", "second"));
    await submit("Produce record");
    await open(`${origin}/topics/${topic}/records?q="note":"second"`);
    assert.deepEqual(await listed(".value"), [value.replace("first", "second")]);
    assert.match(await runShownCommand(), /9007199254740993/);

    // The id 1 as an overlong varint, which encoding the JSON again would shorten.
    const schemaId = Buffer.from(consume(topic)[0].value_b64, "base64").subarray(0, 5);
    const overlong = Buffer.from([...schemaId, 0x82, 0, 0]).toString("base64");
    produce(topic, [{ value_b64: overlong }]);
    await open(`${origin}/topics/${topic}/produce?partition=0&offset=2`);
    assert.equal(await field("Value").inputValue(), '{"id":1,"note":""}');
    await submit("Produce record");
    assert.equal(consume(topic)[3].value_b64, overlong);

    produce(topic, [{ value_b64: schemaId.toString("base64") }]);
    await open(`${origin}/topics/${topic}/records`);
    await shows("#scan-warnings", /cannot be decoded/);
    await follow("CSV");
    await shows("#error", /check Raw/);
  });
}
