// The Exchange stream and its fallback to HTTP/1.1, with real nodes.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { promisify } from "node:util";
import { DeniedError, InvalidRequestError, LockLostError } from "semanode";
import { startNode } from "semanode/testing";
import { awaitState, binary, eventually, longTTL, shortTTL, timeout } from "./fixtures.js";

let serial = 0;

/**
 * Starts a TCP proxy to `target`. `sent` counts the client's writes, and `connections` its connections, for each
 * protocol. `onStream` may replace the forwarding of HTTP/2 data in the direction "request" or "response", and
 * `onHttp` that of HTTP/1.1 data.
 */
async function startProxy(t, target) {
  const proxy = { sent: { http: 0, stream: 0 }, connections: { http: 0, stream: 0 }, onStream: {}, onHttp: {} };
  const server = createServer({ noDelay: true }, (near) => {
    const [host, port] = target.split(":");
    const far = connect({ host, port, noDelay: true });
    let protocol;
    const forward = (direction, to, data) => {
      const hook = (protocol === "stream" ? proxy.onStream : proxy.onHttp)[direction];
      return hook ? hook({ near, far, data }) : to.write(data);
    };
    near.on("data", (data) => {
      if (!protocol) {
        // The preface of HTTP/2, or a TLS handshake that offers only h2.
        protocol = data.includes("PRI * HTTP/2") || data.includes("\x00\x03\x02h2") ? "stream" : "http";
        proxy.connections[protocol]++;
      }
      proxy.sent[protocol]++;
      forward("request", far, data);
    });
    far.on("data", (data) => forward("response", near, data));
    for (const socket of [near, far]) {
      socket.on("error", () => {}).on("close", () => [near.destroySoon(), far.destroySoon()]);
      socket.unref();
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.unref());
  return Object.assign(proxy, { endpoint: `127.0.0.1:${server.address().port}` });
}

/** Runs `action` with new names until a run needs no HTTP/1.1 request, and returns the result of that run. */
async function onStream(t, proxy, action, prefix = "") {
  let result;
  await eventually(t, async () => {
    const sent = proxy.sent.http;
    result = await action(`${prefix}name/${++serial}/é`);
    return proxy.sent.http === sent;
  });
  return result;
}

const awaitStream = (t, proxy, client, prefix) => onStream(t, proxy, (name) => client.withLock(name, () => {}), prefix);

// All proxies share this thread. With more tests at once, a busy machine delays their data beyond the limit of a call.
describe("a client with a stream", { concurrency: 6, timeout: 3 * timeout }, () => {
  let node;
  let rival;
  before(async () => {
    node = await startNode();
    rival = node.client();
  });
  after(() => node?.stop());

  async function streamingClient(t) {
    const proxy = await startProxy(t, node.endpoints[0]);
    const client = node.client({ endpoints: proxy.endpoint, owner: "zoë" });
    await awaitStream(t, proxy, client);
    return { proxy, client };
  }

  async function httpClient(t) {
    const proxy = await startProxy(t, node.endpoints[0]);
    proxy.onStream.request = ({ near }) => near.end("HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n");
    return { proxy, client: node.client({ endpoints: proxy.endpoint, owner: "zoë" }) };
  }

  for (const options of [
    {},
    { wait: 0 },
    { permits: 300, weight: 3 },
    { shared: true },
    { atLeast: 1500 },
    { atMost: 7 * 24 * longTTL, permits: 2, wait: 0 },
  ]) {
    it(`gets the same lock as over HTTP for ${JSON.stringify(options)}`, async (t) => {
      const observe = (client) => (name) =>
        client.withLock(name, { ...options, ttl: longTTL + 1 }, async ({ token, slots, fence }) => {
          const [{ token: held, createdAt, updatedAt, expiresAt, expiresIn, cutoff, ...rest }] = (await rival.get(name))
            .holders;
          assert.equal(held, token);
          const holder = { ...rest, fence: undefined, reason: cutoff?.reason };
          return { holder, slots, fence: fence.replaceAll(String(token), "TOKEN").replace(/\d+/g, "N") };
        });
      const [fast, plain] = [await streamingClient(t), await httpClient(t)];
      const expected = await observe(plain.client)(`plain/${++serial}`);
      assert.deepEqual(await onStream(t, fast.proxy, observe(fast.client)), expected);
    });
  }

  it("gets the same refusal as over HTTP", async (t) => {
    const [fast, plain] = [await streamingClient(t), await httpClient(t)];
    await rival.lock("refused", { ttl: longTTL });
    const refusal = async ({ client }) => {
      const { name, message, holder, waiting } = await client.lock("refused", { wait: 0 }).catch((error) => error);
      // The expiry is a wall-clock time that each response computes anew.
      return { name, message, waiting, holder: { ...holder, expiresAt: holder.expiresAt > new Date() } };
    };
    assert.deepEqual(await onStream(t, fast.proxy, () => refusal(fast)), await refusal(plain));
  });

  // A rejected call ends its stream, and is repeated over HTTP/1.1.
  // Motivation: the node delays a stream after a rejection, and only the HTTP API explains it.
  it("gets the HTTP API's explanation of an invalid request", async (t) => {
    const { client } = await streamingClient(t);
    for (const [name, options] of [
      ["a\n", {}],
      ["a".repeat(100_000), {}],
      ["a", { ttl: 1 }],
      ["a", { permits: 2 ** 32 + 2 }],
    ]) {
      await assert.rejects(client.lock(name, options), InvalidRequestError);
    }
  });

  it("keeps the queue position that it got on the stream", async (t) => {
    const { client } = await streamingClient(t);
    const blocker = await rival.lock("queue", { ttl: longTTL });
    const order = [];
    const first = client.withLock("queue", () => order.push("first"));
    await awaitState(t, rival, "queue", 1, 1);
    const second = rival.withLock("queue", () => order.push("second"));
    await awaitState(t, rival, "queue", 1, 2);
    await Promise.all([blocker.release(), first, second]);
    assert.deepEqual(order, ["first", "second"]);
  });

  it("renews on the stream, and learns of a revocation there", async (t) => {
    const { proxy, client } = await streamingClient(t);
    const reason = await onStream(t, proxy, async (name) => {
      const { token, signal } = await client.lock(name, { ttl: shortTTL });
      await rival.revoke(name, token, { grace: longTTL });
      if (!signal.aborted) await once(signal, "abort");
      return signal.reason;
    });
    assert.equal(reason.reason, "revoked");
  });

  it("gets the whole holder from a renewal by token", async (t) => {
    const { client } = await streamingClient(t);
    const { name, token } = await client.lock("by token", { ttl: longTTL });
    const { owner, ttl, expiresAt } = await client.touchToken(name, token);
    assert.deepEqual([owner, ttl, expiresAt > new Date()], ["zoë", longTTL, true]);
  });

  it("learns of a loss from its release", async (t) => {
    const { proxy, client } = await streamingClient(t);
    const error = await onStream(t, proxy, async (name) => {
      const { token, release } = await client.lock(name, { ttl: longTTL });
      await rival.releaseToken(name, token);
      return await release().catch((error) => error);
    });
    assert.ok(error instanceof LockLostError);
  });

  for (const [fault, hook] of Object.entries({
    "is lost": () => {},
    "is cut off": ({ near }) => near.destroy(),
    "is garbage": ({ near }) => near.write(Buffer.alloc(64, 255)),
  })) {
    for (const wait of [0, longTTL]) {
      it(`acquires once if the response ${fault}, with a wait of ${wait}`, async (t) => {
        const { proxy, client } = await streamingClient(t);
        proxy.onStream.response = hook;
        const lock = await client.lock(`once/${++serial}`, { permits: 2, ttl: longTTL, wait });
        assert.equal((await rival.get(lock.name)).holding, 1);
        await lock.release();
        await awaitState(t, rival, lock.name, 0, 0);
      });
    }
  }

  it("undoes an acquire that is aborted on the stream", async (t) => {
    const { proxy, client } = await streamingClient(t);
    const controller = new AbortController();
    proxy.onStream.response = () => {};
    proxy.onHttp.response = () => {}; // a retry must not deliver the grant either
    const acquire = client.lock("aborted", { ttl: longTTL, atLeast: longTTL, signal: controller.signal });
    await awaitState(t, rival, "aborted", 1, 0);
    controller.abort();
    proxy.onHttp = {};
    await assert.rejects(acquire, { name: "AbortError" });
    await awaitState(t, rival, "aborted", 0, 0);
  });

  it("keeps its lock if the stream goes silent", async (t) => {
    const { proxy, client } = await streamingClient(t);
    await client.withLock("silent", { ttl: 2 * shortTTL }, async ({ check }) => {
      proxy.onStream.request = () => {};
      const [{ updatedAt }] = (await rival.get("silent")).holders;
      await eventually(t, async () => (await rival.get("silent")).holders[0].updatedAt > updatedAt);
      check();
    });
  });

  it("opens a new stream after a failure", async (t) => {
    const { proxy, client } = await streamingClient(t);
    proxy.onStream.request = ({ near }) => near.destroy();
    await client.withLock("reopened", () => {});
    proxy.onStream = {};
    await awaitStream(t, proxy, client);
  });

  it("accepts an address that is not valid in a URL", async (t) => {
    const server = createServer((near) => {
      const far = connect(Number(node.endpoints[0].split(":")[1]), "127.0.0.1");
      near.pipe(far).pipe(near);
      for (const socket of [near, far]) socket.on("error", () => {}).unref();
    });
    const zone = Object.entries(networkInterfaces()).find(([, all]) =>
      all.some(({ address }) => address === "::1"),
    )?.[0];
    if (!zone) return t.skip("the machine has no IPv6 loopback address");
    await once(server.listen(0, "::1").unref(), "listening");
    const client = node.client({ endpoints: `[::1%${zone}]:${server.address().port}` });
    for (let i = 0; i < 20; i++) await client.withLock("zone", { wait: 0 }, () => {});
  });

  it("does not try HTTP/2 for every call behind an HTTP/1.1 proxy", async (t) => {
    const { proxy, client } = await httpClient(t);
    for (let i = 0; i < 50; i++) await client.withLock("proxied", () => {});
    await eventually(t, () => proxy.connections.stream > 0);
    assert.ok(proxy.connections.stream < 7, `${proxy.connections.stream} connections`);
  });
});

it("a stream has the client's current identity, and its attempts match those over HTTP", { timeout }, async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "semanode-streams-"));
  const file = (name) => join(dir, name);
  t.after(() => rmSync(dir, { recursive: true }));
  const names = ["first", "second"];
  const tokens = names.map((name) => `token new ${name} --out ${name}`);
  for (const command of ["cert ca", "cert node n1 --host 127.0.0.1", ...tokens]) {
    await promisify(execFile)(binary, command.split(" "), { cwd: dir });
  }
  const token = (name) => readFileSync(file(name), "utf8").trim();
  const hash = (name) => `sha256:${createHash("sha256").update(token(name)).digest("hex")}`;
  const access = {
    identities: names.map((name) => ({ name, tokens: [hash(name)] })),
    rules: names.map((name) => ({ who: [name], names: [`${name}/`], rights: ["read", "acquire"] })),
  };
  writeFileSync(file("access.yaml"), JSON.stringify(access), { mode: 0o600 });
  writeFileSync(file("token"), token("first"));
  const flags = ["--tls-cert", file("n1.pem"), "--tls-key", file("n1-key.pem"), "--access-file", file("access.yaml")];
  const node = await startNode({ flags });
  t.after(() => node.stop());
  const proxy = await startProxy(t, node.endpoints[0].replace("https://", ""));
  const ca = readFileSync(file("ca.pem"));
  const client = node.client({ endpoints: `https://${proxy.endpoint}`, ca, tokenFile: file("token") });
  await awaitStream(t, proxy, client, "first/");

  writeFileSync(file("token"), token("second"));
  await eventually(t, () => client.get("second/a").then(Boolean, () => false));
  await assert.rejects(client.lock("first/a"), DeniedError);
  await awaitStream(t, proxy, client, "second/");
  proxy.onStream.response = ({ near }) => near.destroy();
  await client.lock("second/b", { permits: 2, ttl: longTTL });
  assert.equal((await client.get("second/b")).holding, 1);
});

// The client follows a leader hint once the leader's stream responds.
// Motivation: forwarding adds a hop, but the leader may be unreachable.
it("a client moves to the leader if that is one of its endpoints", { timeout }, async (t) => {
  const leader = await startNode();
  t.after(() => leader.stop());
  const [{ raftAddr }] = (await leader.client().status()).nodes;
  const follower = await startNode({ flags: ["--id", "second", "--peers", `test=${raftAddr}`, "--join", raftAddr] });
  t.after(() => follower.stop());
  const proxy = await startProxy(t, follower.endpoints[0]);
  const client = follower.client({ endpoints: [proxy.endpoint, ...leader.endpoints] });
  const sent = () => proxy.sent.http + proxy.sent.stream;
  await eventually(t, async () => {
    const before = sent();
    await client.withLock("moved", () => {});
    return sent() === before;
  });
  assert.ok(proxy.sent.http > 0);
});
