// Tests text that is not valid Unicode, and files that are too large.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { monotonic } from "../dist/esm/clock.js";
import { Client } from "../dist/esm/index.js";
import { Credentials } from "../dist/esm/worker/credentials.js";
import { mockNode } from "./mock.js";

const TOKEN = `sema_${"a".repeat(48)}`;

function fileWith(t, text) {
  const directory = mkdtempSync(join(tmpdir(), "semanode-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, "file");
  writeFileSync(path, text);
  return path;
}

test("an unpaired surrogate is rejected before any request", async (t) => {
  const node = await mockNode(t);
  const client = node.client();
  for (const call of [
    (text) => node.client({ owner: text }),
    (text) => client.tryLock(text),
    (text) => client.tryLock("a", { owner: text }),
    (text) => client.tryLock("a", { also: [text] }),
    (text) => client.get(text),
    (text) => client.revoke(text, 1n),
    (text) => client.list(text).next(),
    (text) => client.watch(text).next(),
    (text) => client.history({ prefix: text }).next(),
    (text) => client.history({ owner: text }).next(),
  ]) {
    for (const text of ["a\ud800", "\ude00\ud83d"]) {
      await assert.rejects(async () => call(text), /is not valid Unicode/, String(call));
    }
  }
  assert.deepEqual(node.log, []);
});

test("a surrogate pair and U+FFFD are accepted", async (t) => {
  const node = await mockNode(t);
  await node.client().get("\ud83d\ude00\ufffd");
  assert.equal(node.log.length, 1);
});

test("a file of more than 1 MiB is rejected, also when it is read again", async (t) => {
  const node = await mockNode(t);
  const endpoint = node.endpoint.replace(/^(http:\/\/)?/, "https://");
  const large = fileWith(t, TOKEN.padEnd(2 ** 20 + 1));
  const cert = fileWith(t, "");
  for (const path of process.platform === "win32" ? [large] : [large, "/dev/zero"]) {
    for (const files of [{ tokenFile: path }, { ca: path }, { cert: path }, { cert, key: path }]) {
      assert.throws(() => new Client({ endpoints: endpoint, ...files }), /larger than 1 MiB/);
      await assert.rejects(new Credentials(files).refresh(monotonic() + 60_000), /larger than 1 MiB/);
    }
  }
});

test("a file of 1 MiB is accepted", async (t) => {
  const node = await mockNode(t);
  await node.client({ tokenFile: fileWith(t, TOKEN.padStart(2 ** 20)) }).get("a");
  assert.equal(node.log[0].headers.authorization, `Bearer ${TOKEN}`);
});
