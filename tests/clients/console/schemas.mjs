// The pages for schemas, and records that have one.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import {
  check, confirmAndLoad, consume, decline, field, follow, klog, open, page, press, produce, runShownCommand, send, shows, startConsole, submit,
} from "./harness.mjs";
import { assertFits } from "./layout.mjs";
import { listed } from "./records.mjs";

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

  await check("a schema is checked and registered", async () => {
    const [subject, money] = [`${prefix}-form-value`, `${prefix}-money`];
    const record = (...fields) => JSON.stringify({ type: "record", name: "Bill", fields });
    const versions = () => JSON.parse(klog(`schema list ${subject} --json`)).schemas.length;
    const total = { name: "total", type: "Money" };
    klog(`schema register ${money} - --type avro`, '{"type":"fixed","name":"Money","size":8}');
    await open(`${origin}/schemas`);
    await follow("Register schema");
    await field("Subject").fill(subject);
    await page.fill("[name=schema]", "{");
    await press("Register");
    await shows("form [role=alert]", /invalid|EOF/i);
    await page.fill("[name=schema]", record(total));
    await page.fill("[name=references]", `Money=${money}`);
    await submit("Register");
    await shows("#toasts", /Registered version 1/);

    await follow("New version");
    assert.equal(await page.inputValue("[name=references]"), `Money=${money}:1`);
    await page.fill("[name=schema]", record(total, { name: "due", type: "long" }));
    for (const button of ["Check compatibility", "Register"]) {
      await press(button);
      await shows("form [role=alert]", /not compatible.*BACKWARD.*due/);
    }
    await page.fill("[name=schema]", record(total, { name: "due", type: "long", default: 0 }));
    await press("Check compatibility");
    await shows("form [role=status]", /is compatible/);
    assert.equal(versions(), 1);
    await shows("#command", /"default":0/);
    const command = await page.textContent("#command");
    await submit("Register");
    await shows("#toasts", /Registered version 2/);
    assert.match(await runShownCommand(command), /unchanged/);
    assert.equal(versions(), 2);
  });

  await check("the produce form finds a topic's schema, and asks before it sends plain text", async () => {
    const [named, plain] = [`${prefix}-record-name`, `${prefix}-plain`];
    klog(`topic create ${named} ${plain} -p 1`);
    await open(`${origin}/topics/${plain}/produce`);
    assert.equal(await field("Value encoding").inputValue(), "text");

    // No subject is named after this topic.
    klog(`produce ${named} --value-schema ${topic}-value:1`, '{"id":1}\n');
    await open(`${origin}/topics/${named}/produce`);
    await field("Value").fill('{"id":2}');
    await submit("Produce record");
    assert.equal(klog(`consume ${named} -e -s avro`), '{"id":1}\n{"id":2}\n');

    const bare = await startConsole([], { KLOG_SCHEMA_REGISTRY_URL: undefined });
    await open(`${bare.origin}/topics/${named}/produce`);
    await shows(".notice.warn", /no schema registry/);
    assert.match(await decline("Produce record"), /seem to have a schema ID[^]*sent as plain text/);
    await bare.stop();

    await open(`${origin}/topics/${plain}/produce`);
    await page.fill("[name=topic]", named);
    assert.equal(await page.inputValue("[name=value_encoding]"), "schema");
    await page.selectOption("[name=value_encoding]", "text");
    await field("Value").fill("plain");
    assert.match(await decline("Produce record"), /values of .* have a schema/);
    assert.equal(consume(named).length, 2);
    await confirmAndLoad("Produce record");
    assert.equal(consume(named)[2].value, "plain");
  });

  await check("records with a schema are produced, decoded, searched and resent", async () => {
    const value = '{"id":9007199254740993,"note":"first"}';
    klog(`topic create ${topic} -p 1`);
    await open(`${origin}/topics/${topic}/produce`);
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
    await open(`${origin}/topics/${topic}/records?in=value&q=id`);
    await press("CSV", "link");
    await shows("#export-error", /select Raw as the format/);
  });

  await check("a record that is resent to a topic with another subject gets that schema", async () => {
    const [from, to] = [`${prefix}-carts`, `${prefix}-invoices`];
    klog(`topic create ${from} ${to} -p 1`);
    klog(`schema register ${to}-value - --type avro`, JSON.stringify({ type: "record", name: "Invoice", fields: fields.toReversed() }));
    klog(`produce ${from} --value-schema ${topic}-value:1`, '{"id":1}\n');
    await open(`${origin}/topics/${from}/produce?partition=0&offset=0`);
    await page.fill("[name=topic]", to);
    assert.equal(await page.inputValue("[name=value_schema]"), "");
    await field("Value").fill('{"id":2}');
    await assertFits("resend-elsewhere");
    await submit("Produce record");
    assert.equal(klog(`consume ${to} -e -s avro`), '{"note":"<b>","id":2}\n');
  });

  await check("a comparison marks a reference that has changed", async () => {
    const [subject, money] = [`${prefix}-price-value`, `${prefix}-currency`];
    for (const [index, symbols] of [["EUR"], ["EUR", "USD"]].entries()) {
      klog(`schema register ${money} - --type avro`, JSON.stringify({ type: "enum", name: "Currency", symbols }));
      const schema = JSON.stringify({ type: "record", name: "Price", fields: [{ name: "currency", type: "Currency" }] });
      klog(`schema register ${subject} - --type avro --reference Currency=${money}:${index + 1}`, schema);
    }
    await open(`${origin}/schemas/show?name=${subject}&compare=1`);
    await shows("#references tbody", new RegExp(`Currency removed ${money} 1 Currency added ${money} 2`));
    assert.match(await runShownCommand(`${await page.textContent("#command")}; true`), /^-.*currency:1\n\+.*currency:2$/m);
    await assertFits("reference-changed");
  });

  await check("the produce form selects the Protobuf message that the topic holds", async () => {
    const name = `${prefix}-proto`;
    klog(`topic create ${name} -p 1`);
    const schema = 'syntax = "proto3"; package shop; message Item { string sku = 1; } message Order { int32 id = 1; }';
    klog(`schema register ${name}-value - --type protobuf`, schema);
    klog(`produce ${name} --value-schema ${name}-value#Order`, '{"id":1}\n');
    for (const [index, query] of ["", "?partition=0&offset=0"].entries()) {
      await open(`${origin}/topics/${name}/produce${query}`);
      assert.match(await page.inputValue("[name=value_schema]"), /#shop.Order$/);
      await field("Value").fill(`{"id":${index + 2}}`);
      await submit("Produce record");
    }
    assert.equal(klog(`consume ${name} -e -s protobuf`), '{"id":1}\n{"id":2}\n{"id":3}\n');
  });

  await check("a registration that fails says whether it may still take effect", async () => {
    let isDown = true;
    const registry = http.createServer(({ method, url }, response) => {
      const isWrite = method === "POST" && /^\/subjects\/s\/versions/.test(url);
      const [status, body] = isDown || isWrite ? [500, { error_code: 50002, message: "timed out" }]
        : url.startsWith("/compatibility") ? [200, { is_compatible: true }] : [404, { error_code: 40401, message: "no subject" }];
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
    });
    await once(registry.listen(0, "127.0.0.1"), "listening");
    const server = await startConsole(["--registry", `http://127.0.0.1:${registry.address().port}`]);
    const form = { subject: "s", type: "avro", schema: '"string"' };
    const register = async () => (await send(`${server.origin}/schemas/register`, { origin: server.origin }, form)).body;
    assert.match(await register(), /timed out.*Nothing was registered/s);
    isDown = false;
    assert.match(await register(), /timed out.*outcome is unknown/s);
    await server.stop();
    registry.close();
  });
}
