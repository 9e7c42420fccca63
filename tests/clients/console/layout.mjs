// Opens every page in a wide and a narrow window, with long names and values, and checks that nothing needs sideways scrolling.

import assert from "node:assert/strict";
import { check, klog, open, page, produce, start } from "./harness.mjs";
import { deadLetter } from "./redrive.mjs";

const WIDTHS = [1400, 420];

/** Returns the elements that are wider than their box. Only the command and shortened text may be. */
function overflowing() {
  const boxes = [document.documentElement, ...document.querySelectorAll(".sidebar, .card, .tabs, .fields, td, pre, .headers, .stats > div")];
  return boxes.filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => `${box.tagName}.${box.className}: ${box.textContent.trim().slice(0, 40)}`);
}

/** Checks the current page at phone width and in both themes. */
export async function assertFits(name) {
  for (const [width, colorScheme] of [[375, "dark"], [1400, "dark"], [1400, "light"]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    assert.deepEqual(await page.evaluate(overflowing), [], `${name} at ${width}`);
    if (process.env.KLOG_SCREENSHOTS) await page.screenshot({ path: `${process.env.KLOG_SCREENSHOTS}/${name}-${width}-${colorScheme}.png`, fullPage: true });
  }
}

export async function layoutChecks({ origin, authorizing }) {
  await check("every page fits a wide and a narrow window", async () => {
    const [topic, dead, group] = ["payments.card-authorizations.eu-west.v2", "orders-dlt", "fraud-detection-service-production-eu-west"];
    const fields = [{ name: "id", type: "long" }, { name: "customer", type: "string", default: "" }];
    klog(`topic create ${topic} ${dead} -p 3`);
    for (const count of [1, 2]) {
      klog(`schema register ${topic}-value - --type avro`, JSON.stringify({ type: "record", name: "Payment", fields: fields.slice(0, count) }));
    }
    const payments = Array.from({ length: 12 }, (_, id) => `card-${id}=${JSON.stringify({ id, customer: `customer ${id} `.repeat(id + 1) })}\n`);
    klog(`produce ${topic} -K = --value-schema ${topic}-value`, payments.join(""));
    const errors = ["org.apache.kafka.connect.errors.DataException", "java.net.SocketTimeoutException"];
    produce(dead, [0, 1, 2].map((n) => deadLetter(topic, n, n, errors[n % 2])), ["-p", "0"]);
    klog(`group reset idle -t ${topic} --to 1 -y`);
    const member = await start(`consume ${topic} -g ${group}`);
    klog(`user create billing-service --password-stdin -b ${authorizing.address}`, "secret\n");
    klog(`acl add read --user billing-service --topic ${topic} --group billing-* -b ${authorizing.address}`);
    klog(`cluster fault add --api Produce --topic ${topic} --error NOT_ENOUGH_REPLICAS --times 3`);

    const paths = [
      ..."/ /topics /create-topic /groups /schemas /schemas/register /configs /configs/log.retention.ms /acls /missing".split(" "),
      ..." /partitions /consumers /configs /configs/retention.ms /produce /redrive /manage".split(" ").map((tab) => `/topics/${topic}${tab}`),
      ...["?tail=on", "/records/0/1", "/produce?partition=0&offset=1", "/redrive?preview=on"].map((tab) => `/topics/${dead}${tab}`),
      ...[`/groups/show?name=${group}`, "/groups/reset?name=idle&to=earliest"],
      ...[`/schemas/show?name=${topic}-value&compare=1`, `/schemas/register?name=${topic}-value`],
    ];
    const secured = ["/users", "/users/edit", "/users/edit?name=billing-service", "/acls", "/acls/add"];
    const problems = [];
    for (const [index, url] of [...paths.map((path) => origin + path), ...secured.map((path) => authorizing.origin + path)].entries()) {
      await (url.endsWith("/missing") ? page.goto(url) : open(url));
      if (await page.locator("#records").count()) await page.locator("#records:is([data-state=done], [data-state=live])").waitFor();
      if (url.endsWith(topic)) await Promise.all([page.click("summary"), page.locator(".record-detail").waitFor()]);
      for (const width of WIDTHS) {
        await page.setViewportSize({ width, height: 900 });
        problems.push(...(await page.evaluate(overflowing)).map((problem) => `${url} at ${width}: ${problem}`));
        if (process.env.KLOG_SCREENSHOTS) await page.screenshot({ path: `${process.env.KLOG_SCREENSHOTS}/${index}-${width}.png`, fullPage: true });
      }
    }
    await page.setViewportSize({ width: WIDTHS[0], height: 900 });
    await member.stop();
    klog("cluster fault clear");
    assert.deepEqual(problems, []);
  });
}
