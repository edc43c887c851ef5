// The warnings about wrong settings and forgotten locks, with real sockets and nodes.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it, mock } from "node:test";
import { promisify } from "node:util";
import { startNode } from "semanode/testing";
import { readSettings } from "../dist/esm/settings.js";
import { FirstContact } from "../dist/esm/worker/contact.js";
import { HttpTry } from "../dist/esm/worker/http-try.js";
import { Session } from "../dist/esm/worker/session.js";
import { binary, eventually, shortTTL, timeout } from "./fixtures.js";

describe("a client", { concurrency: true, timeout }, () => {
  const dir = mkdtempSync(join(tmpdir(), "semanode-warnings-"));
  const file = (name) => join(dir, name);
  const warnings = [];
  let plain;
  let secure;

  before(async () => {
    mock.method(process, "emitWarning", (text, type) => warnings.push(`${type}: ${text}`));
    const run = (command) => promisify(execFile)(binary, command.split(" "), { cwd: dir });
    await Promise.all(["cert ca", "cert ca --dir other"].map(run));
    await Promise.all(["cert node n1 --host 127.0.0.1", "cert client jobs --dir other"].map(run));
    const flags = ["--tls-cert", file("n1.pem"), "--tls-key", file("n1-key.pem"), "--tls-client-ca", file("ca.pem")];
    [plain, secure] = await Promise.all([startNode(), startNode({ flags })]);
  });
  after(async () => {
    await Promise.all([plain?.stop(), secure?.stop()]);
    rmSync(dir, { recursive: true });
  });

  async function awaitWarning(t, pattern) {
    const find = () => warnings.find((text) => pattern.test(text));
    await eventually(t, find);
    return find();
  }

  /** Returns a port that accepts connections and never responds, and a reserved one that refuses them. */
  async function deadPorts(t) {
    const server = createServer((socket) => socket.on("error", () => {}).unref());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const socket = connect(server.address().port, "127.0.0.1");
    await once(socket, "connect");
    t.after(() => {
      socket.destroy();
      server.close();
    });
    return { silent: `127.0.0.1:${server.address().port}`, closed: `127.0.0.1:${socket.localPort}` };
  }

  it("warns about each endpoint with its own cause, and keeps trying", async (t) => {
    const { silent, closed } = await deadPorts(t);
    const client = plain.client({ endpoints: [closed, silent] });
    const canceled = assert.rejects(client.lock("a"), { name: "ClientClosedError" });
    const text = await awaitWarning(t, new RegExp(`^SemaWarning: no response from any node: .*${closed}:`));
    assert.match(text, new RegExp(`${closed}: connection refused: check endpoints`));
    assert.match(text, new RegExp(`${silent}: no response yet: check endpoints`));
    await client.close();
    await canceled;
  });

  const ca = file("ca.pem");
  const foreignCertificate = { ca, cert: file("other/jobs.pem"), key: file("other/jobs-key.pem") };
  for (const [title, settings, cause] of [
    ["a TLS node without TLS", () => [secure, "", {}], /requires TLS: set ca/],
    ["a TLS node without a CA", () => [secure, "https://", {}], /unknown CA: check ca/],
    ["a node of another CA", () => [secure, "", { ca: file("other/ca.pem") }], /unknown CA: check ca/],
    ["a node without a client certificate", () => [secure, "", { ca }], /client certificate: set cert and key/],
    ["a node with a foreign certificate", () => [secure, "", foreignCertificate], /client certificate: \w+ cert and/],
    ["a node of another name", () => [secure, "", { ca, serverName: "other.sema" }], /another name: .*serverName/],
    ["a plain node with TLS", () => [plain, "", { ca }], /does not use TLS: unset ca/],
  ]) {
    it(`warns if it contacts ${title}`, async (t) => {
      const [node, scheme, options] = settings();
      const session = new Session(readSettings({ ...options, endpoints: scheme + node.endpoints[0] }));
      let warning;
      session.contact = new FirstContact(session.nodes, (text) => {
        warning = text;
      });
      // The try ends before the warning's timer starts, so that a slow handshake cannot pass for a silent node.
      await session.transport.credentials.refresh(Number.POSITIVE_INFINITY);
      const call = { method: "GET", path: "/v1/status", fields: {}, accept: () => true };
      await assert.rejects(new HttpTry(session, session.nodes.first(), call).response);
      session.contact.noteCall();
      await eventually(t, () => warning);
      assert.ok(warning.startsWith(`no response from any node: ${node.endpoints[0]}: `), warning);
      assert.match(warning, cause);
    });
  }

  it("warns about a wait behind its own lock, which it keeps", async (t) => {
    const client = plain.client({ owner: "forgetful" });
    const lock = await client.lock("forgotten", { ttl: shortTTL });
    const canceled = assert.rejects(client.lock("forgotten"), { name: "ClientClosedError" });
    const text = await awaitWarning(t, /^SemaWarning: a call has waited .* for lock "forgotten"/);
    assert.ok(text.includes(`owner "forgetful", token ${lock.token}`), text);
    lock.check();
    await client.close();
    await canceled;
  });
});
