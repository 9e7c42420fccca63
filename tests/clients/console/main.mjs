// main.mjs BROKERS: drives `klog console` in headless Chromium. BROKERS is a local cluster of three nodes.
// With --external, it is any Kafka cluster, and the checks that need a registry or node faults are left out.
//
// KLOG_BINARY is the klog to test, PLAYWRIGHT_DIR has playwright-core, and KLOG_CHECK selects checks by part of their name.

import { adminChecks, schemaChecks } from "./admin.mjs";
import { faultChecks } from "./faults.mjs";
import { finish, start, startConsole } from "./harness.mjs";
import { recordChecks } from "./records.mjs";
import { safetyChecks } from "./safety.mjs";

process.env.KLOG_BROKERS = process.argv[2];
const isLocal = !process.argv.includes("--external");
if (isLocal) process.env.KLOG_SCHEMA_REGISTRY_URL = (await start("schema serve --listen 127.0.0.1:0")).line;

const prefix = `console-${process.pid}`;
// The console must ignore these properties, and must not reveal this variable.
const properties = ["allow.auto.create.topics=true", `group.id=${prefix}-browser`, "enable.auto.commit=true"];
const server = { prefix, ...(await startConsole(properties.flatMap((property) => ["-X", property]), { CANARY: "secret" })) };

await recordChecks(server);
await adminChecks(server);
await safetyChecks(server);
if (isLocal) {
  await schemaChecks(server);
  await faultChecks(server);
}
await finish();
