// Tokens above 2^53, which only a mock server can issue.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { it } from "node:test";
import { Client } from "semanode";
import { eventually, shortTTL, timeout } from "./fixtures.js";

it("a token above 2^53 keeps its precision in every request and response", { timeout }, async (t) => {
  const big = 2n ** 63n - 3n;
  const [name, token] = ["big", String(big)];
  const state = { name, holders: [{ owner: "alice", holderToken: token }], holding: 1, waiting: 0 };
  const sent = {};
  const server = createServer(async (request, response) => {
    const url = new URL(request.url, "http://127.0.0.1");
    const call = url.pathname.replace("/v1/", "");
    const fields = request.method === "GET" ? Object.fromEntries(url.searchParams) : JSON.parse(await text(request));
    sent[call] = fields.token;
    if (call === "watch") {
      response.setHeader("content-type", "text/event-stream");
      return response.write(
        `data: ${JSON.stringify({ semaphores: [state], ended: [{ name, holderToken: token }] })}\n\n`,
      );
    }
    if (fields.owner === "bob") {
      const refusal = { status: "OWNED_BY_SOMEONE_ELSE", name, holder: "alice", holderToken: token };
      return response.writeHead(409).end(JSON.stringify(refusal));
    }
    const grant = { status: "ACQUIRED", name, token, fence: token, expiresAt: new Date() };
    const bodies = {
      acquire: grant,
      touch: grant,
      release: { name, token, released: true },
      revoke: { name },
      get: state,
      list: { semaphores: [state] },
      history: { records: [{ token }] },
    };
    response.end(JSON.stringify(bodies[call]));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = new Client({ endpoints: `http://127.0.0.1:${server.address().port}` });
  t.after(async () => {
    await client.close();
    server.close();
    server.closeAllConnections();
  });

  await client.withLock(name, { ttl: shortTTL }, async (lock) => {
    assert.deepEqual([lock.token, lock.fence], [big, token]);
    await eventually(t, () => sent.touch);
  });
  await assert.rejects(client.lock(name, { owner: "bob", wait: 0 }), ({ holder }) => holder.token === big);
  assert.equal((await client.get(name)).holders[0].token, big);
  assert.equal((await client.list().next()).value.holders[0].token, big);
  assert.equal((await client.history({ token: big }).next()).value.token, big);
  const { semaphores, ended } = (await client.watch().next()).value;
  assert.deepEqual([semaphores[0].holders[0].token, ended[0].token], [big, big]);
  await client.revoke(name, big);
  assert.deepEqual([sent.touch, sent.release, sent.revoke, sent.history], [token, token, token, token]);
});
