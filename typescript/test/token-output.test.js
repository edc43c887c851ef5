// Logs and error reports must not show the access token.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import { Client } from "../dist/esm/index.js";
import { eventually, shortTTL, timeout } from "./fixtures.js";
import { failure, mockNode } from "./mock.js";

const token = `sema_${"Ab3-".repeat(12)}`;

function assertOmitsToken(value) {
  const text = inspect(value, { depth: null, showHidden: true, getters: true, maxStringLength: null });
  assert.ok(!`${value} ${text}`.includes(token), text);
}

function errorWithoutToken(name) {
  return (error) => {
    assert.equal(error.name, name);
    assertOmitsToken(error);
    return true;
  };
}

describe("the access token", { concurrency: true, timeout }, () => {
  it("is not in a printed client, a printed lock or a loss", async (t) => {
    const node = await mockNode(t, { touch: () => failure(409, "NOT_HELD") });
    const client = node.client({ token });
    const lost = client.withLock("job", { ttl: shortTTL }, async (lock) => {
      assertOmitsToken(client);
      assertOmitsToken(lock);
      await eventually(t, () => lock.signal.aborted);
    });
    await assert.rejects(lost, errorWithoutToken("LockLostError"));
    assert.equal(node.log.at(-1).headers.authorization, `Bearer ${token}`);
  });

  for (const [status, code, name] of [
    [400, "INVALID", "InvalidRequestError"],
    [401, "UNAUTHENTICATED", "UnauthenticatedError"],
    [403, "DENIED", "DeniedError"],
  ]) {
    it(`is not in a node's ${name}`, async (t) => {
      const node = await mockNode(t, { acquire: () => failure(status, code) });
      await assert.rejects(node.client({ token }).lock("job"), errorWithoutToken(name));
    });
  }

  it("is not in the constructor's errors", () => {
    for (const options of [{ token: `${token}!` }, { tokenFile: token }, { token, ca: "missing.pem" }]) {
      assert.throws(() => new Client(options), errorWithoutToken("InvalidRequestError"));
    }
  });
});
