// The pages for broker configs, users and ACLs.

import assert from "node:assert/strict";
import {
  check, confirm, confirmAndLoad, decline, eventually, field, follow, klog, open, page, press, runShownCommand, shows, startConsole, submit, texts,
} from "./harness.mjs";
import { assertFits } from "./layout.mjs";

export async function accessChecks({ origin, prefix, authorizing }) {
  await check("a broker config is changed for all nodes or for one", async () => {
    const values = () => JSON.parse(klog("config get log.retention.bytes --json")).configs.map(({ value }) => value).join();
    const edit = async (node) => {
      await follow(`Node ${node}`);
      await field("Filter configs").fill("log.retention.bytes");
      await shows("tbody td:first-child", /^log.retention.bytes$/);
      await follow("Edit log.retention.bytes");
    };
    await open(origin);
    await follow("Brokers");
    await edit(2);
    await field("Value").fill("many");
    await press("Save");
    await shows("form [role=alert]", /many/);
    await field("Value").fill("9000000000");
    await page.selectOption("[name=scope]", "node");
    await shows("#command", /config set 'log.retention.bytes=9000000000' --broker 2/);
    assert.match(await decline("Save"), /may delete records/);
    assert.equal(values(), "-1,-1,-1");
    await confirmAndLoad("Save");
    await shows("[id='config-log.retention.bytes']", /9000000000 9 GB this node/);

    await edit(1);
    await field("Value").fill("8000000000");
    await confirmAndLoad("Save");
    await shows("#toasts", /for all nodes Node 2 keeps its own value/);
    await eventually(() => assert.equal(values(), "8000000000,9000000000,8000000000"));
    await edit(1);
    await page.check("[name=unset]");
    await submit("Save");
    await eventually(() => assert.equal(values(), "-1,9000000000,-1"));
    await edit(2);
    await page.check("[name=unset]");
    await submit("Save");
    await eventually(() => assert.equal(values(), "-1,-1,-1"));

    await follow("View node.id");
    await shows("form", /only when the node starts/);
  });

  await check("a user is created, given a new password and deleted", async () => {
    const user = `${prefix} <i>&#?`;
    const sasl = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512", `sasl.username=${user}`];
    const properties = (password) => [...sasl, `sasl.password=${password}`].flatMap((property) => ["-X", property]);
    const authenticate = (password) => klog(["topic", "list", "-b", authorizing.saslAddress, ...properties(password)]);
    const enter = async (password, repeated = password) => {
      await field("Password").fill(password);
      await field("Repeat the password").fill(repeated);
    };
    await open(`${authorizing.origin}/users`);
    await follow("Create user");
    await field("Name").fill(user);
    await enter("first", "frist");
    await press("Create user");
    await shows("form [role=alert]", /same password twice/);
    await enter("first");
    await submit("Create user");
    await shows("tbody", /<i>&#\? SCRAM-SHA-256 ?SCRAM-SHA-512/);
    authenticate("first");

    await follow("Create user");
    await field("Name").fill(user);
    await enter("other");
    await press("Create user");
    await shows("form [role=alert]", /already exists/);
    await page.locator(".crumb").click();
    await follow(`Change the password of ${user}`);
    await enter("second");
    assert.match(await decline("Change password"), /Replace the password/);
    authenticate("first");
    await confirmAndLoad("Change password");
    await eventually(() => authenticate("second"));
    assert.throws(() => authenticate("first"), /cannot authenticate/);

    assert.match(await decline(`Delete ${user}`), /Delete user/);
    authenticate("second");
    const questions = [];
    const agree = (dialog) => {
      questions.push(dialog.message());
      if (questions.length === 1) klog(["acl", "add", "read", "--user", user, "--topic", "late", "-b", authorizing.address]);
      return dialog.accept();
    };
    page.on("dialog", agree);
    await press(`Delete ${user}`);
    await shows("#toasts", /Deleted user/).finally(() => page.off("dialog", agree));
    assert.deepEqual(questions.map((question) => /changed since you agreed.*late/s.test(question)), [false, true]);
    await page.getByText("No users yet").waitFor();
    assert.throws(() => authenticate("second"), /cannot authenticate/);
  });

  await check("a user's ACLs are those of its command, and the console keeps its own user", async () => {
    const at = (command, input) => klog(`${command} -b ${authorizing.address}`, input);
    at("user create carol --password-stdin", "secret\n");
    at("acl add all --user carol --cluster");
    at("acl add read --user * --user carolyn --topic carol");
    await open(`${authorizing.origin}/users`);
    await follow("ACLs of carol");
    assert.deepEqual((await texts("tbody td:first-child")).sort(), ["*", "carol"]);
    assert.deepEqual((await runShownCommand()).match(/^(\*|carol\w*)(?=\t)/gm).sort(), ["*", "carol"]);
    await assertFits("user-acls");

    const sasl = ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=carol", "sasl.password=secret"];
    const own = await startConsole(["-b", authorizing.saslAddress, ...sasl.flatMap((property) => ["-X", property])]);
    await open(own.line);
    await follow("Users");
    await press("Delete carol");
    await shows("#toasts", /signed in as this user/);
    assert.match(at("user list"), /carol/);
    await own.stop();
    at("user delete carol -y");
    at("acl remove --user carolyn --user * -y");
  });

  await check("ACLs are added, filtered and removed", async () => {
    const stored = () => klog(`acl list --no-headers -b ${authorizing.address}`).replaceAll("\t", " ").split("\n").filter(Boolean);
    await open(`${origin}/acls`);
    await page.getByText("ACLs are not enforced").waitFor();
    await open(`${authorizing.origin}/acls`);
    await follow("Add ACL");
    await field("User").fill("a*");
    await field("Name").fill("orders-*");
    for (const name of ["read", "write"]) await page.getByRole("checkbox", { name, exact: true }).check();
    await press("Add ACL");
    await shows("form [role=alert]", /^invalid user 'a\*': expected a full user name$/);
    await field("User").fill("alice");
    await shows("#command", /--user alice/);
    const command = await page.textContent("#command");
    await submit("Add ACL");
    await runShownCommand(command);
    assert.deepEqual(stored(), ["alice allow read topic orders-* *", "alice allow write topic orders-* *"]);

    await follow("Add ACL");
    await page.selectOption("[name=permission]", "deny");
    await page.selectOption("[name=resource]", "cluster");
    await field("User").fill("bob");
    await field("Host").fill("10.0.0.7");
    await page.getByRole("checkbox", { name: "alter", exact: true }).check();
    assert.match(await decline("Add ACL"), /User:bob may not alter the cluster from 10.0.0.7/);
    assert.equal(stored().length, 2);
    await confirmAndLoad("Add ACL");
    await field("Filter by user or resource").fill("orders");
    await shows("tbody td:first-child", /^alice alice$/);

    const remove = "Remove: User:alice may write every topic with prefix 'orders-'";
    await decline(remove);
    assert.equal(stored().length, 3);
    await confirm(remove);
    await shows("tbody [data-label=Operation]", /^read$/);
    assert.deepEqual(stored(), ["alice allow read topic orders-* *", "bob deny alter cluster kafka-cluster 10.0.0.7"]);
  });
}
