// TLS, client certificates and access tokens, with a real node.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { DeniedError, UnauthenticatedError } from "semanode";
import { startNode } from "semanode/testing";
import { binary, eventually, shortWait, startProgram, timeout } from "./fixtures.js";

describe("a client of a secured node", { concurrency: true, timeout }, () => {
  const dir = mkdtempSync(join(tmpdir(), "semanode-security-"));
  const file = (name) => join(dir, name);
  const read = (name) => readFileSync(file(name), "utf8").trim();
  const [ca, cert, key, tokenFile] = ["ca.pem", "jobs.pem", "jobs-key.pem", "billing.token"].map(file);
  let node;

  before(async () => {
    const run = (command) => promisify(execFile)(binary, command.split(" "), { cwd: dir });
    await run("cert ca");
    const tokens = ["billing", "unknown"].map((name) => `token new ${name} --out ${name}.token`);
    const certificates = ["cert node n1 --host 127.0.0.1", "cert client jobs", "cert ca --dir other"];
    await Promise.all([...tokens, ...certificates].map(run));
    const access = {
      identities: [
        { name: "billing", tokens: [`sha256:${createHash("sha256").update(read("billing.token")).digest("hex")}`] },
        { name: "jobs", certificate: { cn: ["jobs"] } },
      ],
      rules: ["billing", "jobs"].map((name) => ({ who: [name], names: [`${name}/`], rights: ["read", "acquire"] })),
    };
    writeFileSync(file("access.yaml"), JSON.stringify(access), { mode: 0o600 });
    const flags = ["--tls-cert", file("n1.pem"), "--tls-key", file("n1-key.pem"), "--tls-client-ca", ca];
    node = await startNode({ flags: [...flags, "--access-file", file("access.yaml")] });
  });
  after(async () => {
    await node?.stop();
    rmSync(dir, { recursive: true });
  });

  const credentials = {
    "a certificate in files": () => ["jobs", { ca, cert, key }],
    "a certificate in memory": () => ["jobs", { ca: readFileSync(ca), cert: read("jobs.pem"), key: readFileSync(key) }],
    "a token": () => ["billing", { ca, token: read("billing.token") }],
    "a token file and a server name": () => ["billing", { ca, tokenFile, serverName: "node.sema" }],
  };
  for (const [title, settings] of Object.entries(credentials)) {
    it(`authenticates with ${title}`, async () => {
      const [identity, options] = settings();
      const client = node.client(options);
      await client.withLock(`${identity}/${title}`, () => {});
      await assert.rejects(client.lock("payroll/1"), DeniedError);
    });
  }

  it("reads its settings from the variables", async (t) => {
    const variables = { SEMANODE_ENDPOINTS: node.endpoints.join(), SEMANODE_TLS_CA: ca };
    const results = [{ SEMANODE_TOKEN_FILE: tokenFile }, { SEMANODE_AUTH_TOKEN: read("billing.token") }].map(
      (token) => startProgram(t, "identity.js", ["billing"], { ...variables, ...token }).exited,
    );
    const certificate = { ...variables, SEMANODE_TLS_CERT: cert, SEMANODE_TLS_KEY: key };
    await Promise.all([...results, startProgram(t, "identity.js", ["jobs"], certificate).exited]);
  });

  it("trusts the default CAs of the program", (t) => {
    const variables = { SEMANODE_ENDPOINTS: `https://${node.endpoints[0]}`, SEMANODE_TOKEN_FILE: tokenFile };
    return startProgram(t, "default-ca.js", [ca], variables).exited;
  });

  for (const [identity, paths] of [
    ["billing", { ca: "ca.pem", tokenFile: "billing.token" }],
    ["jobs", { ca: "ca.pem", cert: "jobs.pem", key: "jobs-key.pem" }],
  ]) {
    it(`resolves the relative paths of ${identity} when it is created`, async () => {
      const original = process.cwd();
      let client;
      process.chdir(dir);
      try {
        client = node.client(paths);
      } finally {
        process.chdir(original);
      }
      await client.withLock(`${identity}/relative`, () => {});
    });
  }

  it("is rejected without credentials", async () => {
    await assert.rejects(node.client({ ca }).lock("billing/none"), UnauthenticatedError);
  });

  it("is rejected with an unknown token, until its token file is replaced", async (t) => {
    copyFileSync(file("unknown.token"), file("rotated.token"));
    const client = node.client({ ca, tokenFile: file("rotated.token") });
    await assert.rejects(client.lock("billing/rotated"), UnauthenticatedError);
    copyFileSync(tokenFile, file("rotated.token"));
    await eventually(t, () => client.get("billing/rotated").catch((e) => assert.ok(e instanceof UnauthenticatedError)));
  });

  for (const [title, options, message] of [
    ["from another CA", { ca: file("other/ca.pem") }, /unknown CA|certificate signature failure/],
    ["for another name", { ca, serverName: "other.sema" }, /does not match/],
  ]) {
    it(`rejects a node certificate ${title}`, async (t) => {
      const client = node.client({ ...options, tokenFile });
      // On a stalled machine, the wait can end before any handshake has a result.
      let error;
      await eventually(t, async () => {
        error = await client.lock("billing/untrusted", { wait: shortWait }).then(
          () => assert.fail("the certificate was accepted"),
          (error) => error,
        );
        return !/no response in time\)$|was not sent in time/.test(error.message);
      });
      assert.equal(error.name, "UnavailableError");
      assert.match(error.message, message);
    });
  }
});
