// main.mjs BROKERS: drives `klog console` in headless Chromium. BROKERS is a local cluster of three nodes.
// With --external, it is any Kafka cluster, and the checks that need a registry or node faults are left out.
// KLOG_NODE_CONTROL then enables the outage check: a program that takes `kill ID` and `start ID`, such as benches/compare/kafka.
//
// KLOG_BINARY is the klog to test, PLAYWRIGHT_DIR has playwright-core, and KLOG_CHECK is a regular expression that selects checks.
// With KLOG_SCREENSHOTS, the checks save pictures of the pages in that directory.

import { accessChecks } from "./access.mjs";
import { adminChecks } from "./admin.mjs";
import { faultChecks } from "./faults.mjs";
import { finish, start, startAuthorizingBroker, startConsole } from "./harness.mjs";
import { layoutChecks } from "./layout.mjs";
import { loginChecks } from "./login.mjs";
import { outageChecks } from "./outage.mjs";
import { proxyChecks } from "./proxy.mjs";
import { recordChecks } from "./records.mjs";
import { redriveChecks } from "./redrive.mjs";
import { restChecks } from "./rest.mjs";
import { safetyChecks } from "./safety.mjs";
import { schemaChecks } from "./schemas.mjs";
import { tailChecks } from "./tail.mjs";

process.env.KLOG_BROKERS = process.argv[2];
const isLocal = !process.argv.includes("--external");
if (isLocal) process.env.KLOG_SCHEMA_REGISTRY_URL = (await start("schema serve --listen 127.0.0.1:0")).line;

const prefix = `console-${process.pid}`;
// The console must ignore these properties and the time zone, and must not reveal this variable.
const properties = ["allow.auto.create.topics=true", `group.id=${prefix}-browser`, "enable.auto.commit=true"];
const env = { TZ: "JST-9", CANARY: "secret" };
const server = { prefix, ...(await startConsole(properties.flatMap((property) => ["-X", property]), env)) };

await recordChecks(server);
await tailChecks(server);
await adminChecks(server);
await redriveChecks(server);
await safetyChecks(server);
await proxyChecks(server);
await restChecks(server);
if (isLocal) {
  await schemaChecks(server);
  const broker = await startAuthorizingBroker();
  server.authorizing = { ...broker, ...(await startConsole(["-b", broker.address])) };
  await accessChecks(server);
  await loginChecks(server);
  await layoutChecks(server);
  await faultChecks(server);
}
if (isLocal || process.env.KLOG_NODE_CONTROL) await outageChecks(server);
await finish();
