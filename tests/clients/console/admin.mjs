// The pages for topics and groups.

import assert from "node:assert/strict";
import {
  check, confirm, confirmAndLoad, consume, decline, eventually, field, follow, klog, navigate, numbered, open, page, press, produce,
  runShownCommand, shows, start, submit,
} from "./harness.mjs";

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
    await page.getByText("No records yet").waitFor();
    await follow("Partitions");
    await shows("#partition-1", /leader.*Log end 0/);

    await follow("Configs");
    await follow("Edit retention.ms");
    await field("Value").fill("3600000");
    assert.match(await decline("Save"), /may delete existing records/);
    await eventually(() => assert.match(retention(), /7200000/));
    await confirmAndLoad("Save");
    await shows("tbody", /retention.ms 3600000 1 h topic/);
    await follow("Edit retention.ms");
    await page.check("[name=unset]");
    await confirmAndLoad("Save");
    await eventually(() => assert.match(retention(), /604800000/));

    await follow("Manage");
    await submit("Add partitions");
    await shows("#partition-2", /leader/);
    await follow("Manage");
    await page.fill("[name=confirm]", "other");
    await press("Delete topic");
    await shows("form [role=alert]", /to confirm the deletion/);
    await page.fill("[name=confirm]", topic);
    await submit("Delete topic");
    await eventually(() => assert.ok(!klog("topic list --names").split("\n").includes(topic)));
  });

  await check("the keyboard works, and live updates keep focus and selection", async () => {
    const stem = `${prefix}-keys`;
    klog(`topic create ${stem}-b -p 1`);
    await open(origin);
    await navigate(() => page.keyboard.type("gt"));
    await page.keyboard.press("/");
    await page.keyboard.insertText(stem);
    await shows("[data-row]", new RegExp(`^${stem}-b$`));
    await page.locator("#main").press("j");
    await page.evaluate(() => getSelection().selectAllChildren(document.activeElement));
    klog(`topic create ${stem}-a -p 1`);
    produce(`${stem}-b`, numbered(7));
    await shows("tbody :is([data-row], [data-label=Records])", new RegExp(`^${stem}-a 0 ${stem}-b 7$`));
    assert.deepEqual(await page.evaluate(() => [document.activeElement.textContent, String(getSelection())]), [`${stem}-b`, `${stem}-b`]);
    assert.match(await runShownCommand(), /keys-b/);
    await press("Switch theme");
    await page.reload();
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), "dark");
  });

  await check("a topic opens on its records, and a purge deletes only what it counted", async () => {
    const topic = `${prefix}-purge`;
    const keys = () => consume(topic).map(({ key }) => key);
    klog(`topic create ${topic} -p 2`);
    for (const partition of [0, 1]) produce(topic, numbered(3), ["-p", String(partition)]);
    await open(`${origin}/topics?q=${topic}`);
    await follow(topic);
    await shows("#scan-status", /6 records/);
    assert.equal(await page.getByRole("button", { name: /Kill/ }).count(), 0);

    await follow("Manage");
    await field("Partition").fill("1");
    await shows("#command", new RegExp(`topic trim ${topic} -o end -p 1`));
    assert.match(await decline("Purge records"), /delete 3 records from 1 partition of/);
    assert.equal(keys().length, 6);
    await confirmAndLoad("Purge records");
    assert.deepEqual(consume(topic).map(({ partition }) => partition), [0, 0, 0]);
    await follow("Manage");
    await confirmAndLoad("Purge records", () => produce(topic, [{ key: "late", value: "" }]));
    assert.deepEqual(keys(), ["late"]);

    klog(`topic config set ${topic} cleanup.policy=compact -y`);
    await follow("Manage");
    await eventually(async () => {
      await press("Purge records");
      assert.match(await page.locator("[role=alert]:visible").textContent({ timeout: 3000 }), /compacted topic/);
    });
    assert.deepEqual(keys(), ["late"]);
  });

  await check("a table is sorted across its pages, and keeps its order in a filter", async () => {
    const stem = `${prefix}-sort`;
    const names = Array.from({ length: 102 }, (_, n) => `${stem}-${String(n).padStart(3, "0")}`);
    klog(["topic", "create", ...names, "-p", "1", "-r", "1"]);
    produce(names[101], numbered(10));
    produce(names[5], numbered(9));
    await open(`${origin}/topics?q=${stem}`);
    await follow("Records");
    await shows("[data-row]", new RegExp(`^${stem}-101 ${stem}-005 ${stem}-000 `));
    await shows("[aria-sort=descending]", /^Records$/);
    await follow("Records");
    await follow("Next");
    await shows("[data-row]", new RegExp(`^${stem}-005 ${stem}-101$`));
    await follow("Topic");
    await follow("Topic");
    await field("Filter topics").fill(`${stem}-10`);
    await shows("[data-row]", new RegExp(`^${stem}-101 ${stem}-100$`));
    klog(["topic", "delete", ...names, "-y"]);
  });

  await check("a topic lists its consumers, and a group is deleted", async () => {
    const [topic, other, group] = ["read", "unread", "reader"].map((name) => `${prefix}-${name}`);
    const exists = () => klog("group list").includes(group);
    klog(`topic create ${topic} ${other} -p 1`);
    produce(topic, numbered(10));
    produce(other, numbered(50));
    klog(`group reset ${group} -t ${topic} -t ${other} --to 3 -y`);
    klog(`group reset ${prefix}-stranger -t ${other} --to 0 -y`);
    await open(`${origin}/topics/${topic}`);
    await follow("Consumers");
    await shows("tbody td", new RegExp(`^${group} Empty \\w+ 0 7$`));
    assert.ok((await runShownCommand()).includes(group));

    await follow(group);
    assert.match(await decline("Delete group"), /offsets in 2 partitions/);
    await confirm("Delete group", () => klog(`group reset ${group} --to 4 -y`));
    await shows("#toasts", /just committed offsets/);
    assert.ok(exists());
    await confirmAndLoad("Delete group");
    await eventually(() => assert.ok(!exists()));
    await open(`${origin}/topics/${topic}/consumers`);
    await page.getByText("No consumers").waitFor();
  });

  await check("a group shows members and lag, and a reset applies only its preview", async () => {
    const [topic, group] = [`${prefix}-lag`, `${prefix} <b>it's</b> ../$HOME&#?`];
    klog(`topic create ${topic} -p 1`);
    produce(topic, numbered(10));
    const member = await start(["consume", topic, "-g", group, "-X", "client.id=<i>worker</i>"]);
    await open(`${origin}/groups?q=${prefix}`);
    await follow(group);
    await shows("#members", new RegExp(`<i>worker</i>.*${topic} 0`));
    await shows("#offsets .num", /0 10 10 0 0s$/);
    assert.ok((await runShownCommand()).includes(topic));
    await press("Delete group");
    await shows("#toasts", /has active members/);
    await follow("Reset offsets");
    await submit("Preview");
    await shows("form [role=alert]", /active.*stop the consumers first$/);
    await member.stop();

    await field("Reset to").fill("soon");
    await submit("Preview");
    await shows("form [role=alert]", /^invalid position 'soon'(?!.*--)/);
    await field("Reset to").fill(new Date(consume(topic)[9].timestamp + 1).toISOString().replace("T", " ").replace("Z", ""));
    await submit("Preview");
    await shows("#plan", /unchanged/);
    await field("Reset to").fill("-4");
    await submit("Preview");
    await shows("#plan", /replays 4/);
    klog(["group", "reset", group, "--to=-1", "-y"]);
    await press("Reset 1 partition");
    await shows("#plan [role=alert]", /changed since the preview/);
    await submit("Preview");
    await submit("Reset 1 partition");
    await shows("#offsets .num", /0 5 10 5 \d+[a-z]\w*$/);
    await page.locator(".chart polygon:visible").waitFor();
  });

  await check("forms read times and durations as their commands do", async () => {
    const topic = `${prefix}-parsers`;
    const epoch = Date.parse("2026-01-05T00:40:00Z");
    const retention = () => JSON.parse(klog(`topic config get ${topic} retention.ms --json`)).configs[0].value;
    await open(`${origin}/create-topic`);
    await field("Name").fill(topic);
    await field("Partitions").fill("2");
    await page.fill("[name=configs]", "retention.ms=36500d");
    await submit("Create topic");
    await eventually(() => assert.equal(retention(), String(36500 * 86_400_000)));

    for (const partition of [0, 1]) produce(topic, [-1, 0, 1].map((n) => ({ value: "v", partition, timestamp: epoch + n * 1000 })));
    klog(`group reset ${topic} -t ${topic} --to latest -y`);
    for (const to of ["2026-01-05T00:40:00Z", "2026-01-05T09:40:00+09:00", "2026-01-05 00:40"]) {
      await open(`${origin}/groups/reset?${new URLSearchParams({ name: topic, topic, partition: 1, to })}`);
      await shows("#plan td.num", /^3 1$/);
      const { partitions } = JSON.parse(await runShownCommand(`${await page.textContent("#command")} --dry-run --json`));
      assert.deepEqual(partitions.map(({ partition, to }) => [partition, to]), [[1, 1]]);
    }
    await submit("Reset 1 partition");
    await shows("#toasts", /^Reset the offsets$/);

    await open(`${origin}/topics/${topic}/configs/retention.ms`);
    await field("Value").fill("30d");
    await shows("#command", /retention.ms=2592000000/);
    await confirmAndLoad("Save");
    await eventually(() => assert.equal(retention(), "2592000000"));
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
    await shows("#offsets .num", /Start offset.* 6 0 0s$/);
    await member.stop();
    await shows("#members", /no active members/);
    await follow("Reset offsets");
    await submit("Preview");
    await submit("Reset 1 partition");
    await shows("#offsets .num", /0 0 6 6 \d+[a-z]\w*$/);
    await confirmAndLoad("Delete group");
    await eventually(() => assert.ok(!klog("group list").includes(name)));
  });
}
