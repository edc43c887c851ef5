import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, InvalidRequestError, LockLostError, LockRevokedError, SemaError } from "../dist/esm/index.js";
import { readSettings } from "../dist/esm/settings.js";
import { mockNode } from "./mock.js";

const token = (letter) => `sema_${letter.repeat(48)}`;

test("endpoints are read as in the other clients", () => {
  const cases = JSON.parse(readFileSync(new URL("../../tests/conformance/endpoints.json", import.meta.url), "utf8"));
  for (const { text, ...expected } of cases.valid) {
    assert.deepEqual(readSettings({ endpoints: [text] }).endpoints, [expected], text);
  }
  for (const text of cases.invalid) {
    assert.throws(() => readSettings({ endpoints: [text] }), InvalidRequestError, text);
  }
});

test("a server name without TLS causes a warning", (t) => {
  const { mock } = t.mock.method(process, "emitWarning", () => {});
  process.env.SEMANODE_TLS_SERVER_NAME = "node.sema";
  t.after(() => {
    delete process.env.SEMANODE_TLS_SERVER_NAME;
  });
  for (const [options, warnings] of [
    [{}, 1],
    [{ endpoints: "n1" }, 1],
    [{ endpoints: "http://n1", serverName: "node.sema" }, 1],
    [{ endpoints: "https://n1" }, 0],
    [{ endpoints: "http://n1" }, 0],
  ]) {
    mock.resetCalls();
    readSettings(options);
    assert.equal(mock.callCount(), warnings, JSON.stringify(options));
  }
});

test("options take precedence over variables", (t) => {
  Object.assign(process.env, { SEMANODE_ENDPOINTS: '"localhost:1, localhost:2"', SEMANODE_AUTH_TOKEN: token("a") });
  t.after(() => {
    delete process.env.SEMANODE_ENDPOINTS;
    delete process.env.SEMANODE_AUTH_TOKEN;
  });
  const summary = (settings) => [settings.token, ...settings.endpoints.map(({ port }) => port)];
  assert.deepEqual(summary(readSettings({})), [token("a"), 1, 2]);
  assert.deepEqual(summary(readSettings({ endpoints: ":3", token: token("b") })), [token("b"), 3]);
});

test("invalid settings are rejected without repeating a secret", () => {
  for (const options of [
    ...["", "7362", "n1:0", "n1:65536", "ftp://n1", "[n1]", "user:secret@n1", [], [7]].map((endpoints) => ({
      endpoints,
    })),
    { token: "secret" },
    { tokenFile: "secret" },
    { endpoints: "n1.invalid", token: token("a") },
    { endpoints: "localhost.", token: token("a") },
    { ca: "missing.pem" },
    { ca: Buffer.from("secret") },
    { key: "key.pem" },
    { endpoints: "http://n1.invalid", ca: "ca.pem" },
    { endpoint: "n1.invalid" },
  ]) {
    const expected = (error) => error instanceof InvalidRequestError && !error.message.includes("secret");
    assert.throws(() => readSettings(options) && new Client(options), expected, JSON.stringify(options));
  }
});

test("invalid arguments are rejected before any request", async (t) => {
  const node = await mockNode(t);
  const client = node.client();
  for (const options of [
    ...[0, -1, Number.NaN, "30s"].map((ttl) => ({ ttl })),
    ...[{ wait: -1 }, { atMost: 0 }, { permits: 0 }, { weight: 1.5 }, { shared: "no" }, { signal: {} }],
    ...[{ also: "b" }, { also: [{ name: "b", ttl: 1 }] }, { timeout: 1000 }, null],
  ]) {
    await assert.rejects(client.lock("a", options), InvalidRequestError, JSON.stringify(options));
  }
  await assert.rejects(client.lock("\ud800"), InvalidRequestError);
  await assert.rejects(client.withLock("a", {}), InvalidRequestError);
  await assert.rejects(client.revoke("a", 7), InvalidRequestError);
  assert.deepEqual(node.log, []);
});

test("a token file is read again when it changes", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "semanode-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const tokenFile = join(directory, "token");
  writeFileSync(tokenFile, `\ufeff${token("a")}\r\n`, "utf16le");
  const node = await mockNode(t);
  const client = node.client({ endpoints: `${node.endpoint}/base`, tokenFile });
  await client.get("a");
  assert.equal(node.log[0].path, "/base/v1/get");
  assert.equal(node.log[0].headers.authorization, `Bearer ${token("a")}`);
  writeFileSync(tokenFile, token("b"));
  while (node.log.at(-1).headers.authorization !== `Bearer ${token("b")}`) await client.get("a");
});

test("the last token stays in use while its file is missing, with one warning", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "semanode-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const tokenFile = join(directory, "token");
  writeFileSync(tokenFile, token("a"));
  const warnings = [];
  t.mock.method(process, "emitWarning", (warning) => {
    if (String(warning).includes("keeping the previous credentials")) warnings.push(warning);
  });
  const node = await mockNode(t);
  const client = node.client({ tokenFile });
  await client.get("a");
  rmSync(tokenFile);
  while (warnings.length === 0) await Promise.all([client.get("a"), sleep(50)]);
  await sleep(1100); // the next call reads the file again
  await client.get("a");
  await client.get("a");
  assert.equal(node.log.at(-1).headers.authorization, `Bearer ${token("a")}`);
  assert.equal(warnings.length, 1);
});

test("instanceof matches the errors of another copy of the package", () => {
  const other = createRequire(import.meta.url)("../dist/cjs/index.js");
  class Custom extends LockLostError {}
  assert.notEqual(other.LockRevokedError, LockRevokedError);
  for (const type of [LockRevokedError, LockLostError, SemaError])
    assert.ok(new other.LockRevokedError("") instanceof type);
  for (const type of [LockRevokedError, Custom]) assert.ok(!(new other.LockLostError("") instanceof type));
  assert.ok(new Custom("") instanceof Custom);
  assert.ok(!(null instanceof SemaError));
});
