// The encoding of the Exchange stream.
import assert from "node:assert/strict";
import { test } from "node:test";
import { ACQUIRE, RELEASE, TOUCH, translate, WAIT } from "../dist/esm/worker/calls.js";
import { Message, Writer } from "../dist/esm/worker/protobuf.js";

const decode = (buffer) => new Message(buffer, 0, buffer.length);

function encode(write) {
  const out = new Writer(1000);
  write(out);
  return out.buffer.subarray(0, out.length);
}

/** Returns the Answer to a call of this kind, with an Info that `write` completes. */
function answer(kind, write) {
  return encode((out) => {
    const [response, info] = [out.begin(kind), out.begin(kind === WAIT ? 2 : 1)];
    write(out);
    out.end(info).end(response);
  });
}

test("integers keep their precision", () => {
  assert.equal(encode((out) => out.uint(1, 300)).toString("hex"), "08ac02");
  for (let bits = 0n; bits < 64n; bits++) {
    for (const value of [2n ** bits, 2n ** bits + 1n, 2n ** (bits + 1n) - 1n]) {
      assert.equal(decode(encode((out) => out.uint(15, value))).bigint(15), value);
    }
  }
});

test("unknown fields of every wire type are skipped", () => {
  const unknown = "f8ff0301" + "110102030405060708" + "1d01020304" + "a2060161";
  assert.equal(decode(Buffer.from(`${unknown}0807`, "hex")).number(1), 7);
});

test("a grant needs a known status and a token", () => {
  const result = (status, token) =>
    translate(decode(answer(WAIT, (out) => out.uint(1, status).uint(5, token))), WAIT, "a");
  assert.equal(result(1, 2n ** 63n - 3n).body.token, 2n ** 63n - 3n);
  for (const unusable of [result(1, 0), result(9, 1), result(0, 1)]) assert.deepEqual(unusable, { status: 500 });
  assert.equal(result(3, 1).body.token, undefined);
});

test("the response of another kind of call is not accepted", () => {
  const renewal = decode(answer(TOUCH, (out) => out.uint(1, 1).uint(5, 1)));
  assert.deepEqual(translate(renewal, ACQUIRE, "a"), { status: 500, rejected: false });
});

test("a damaged answer is translated or rejected with a RangeError", () => {
  let seed = 1;
  const random = (limit) => {
    seed = (seed * 48_271) % (2 ** 31 - 1);
    return seed % limit;
  };
  let rejected = 0;
  for (let i = 0; i < 20_000; i++) {
    const kind = [ACQUIRE, WAIT, TOUCH, RELEASE][random(4)];
    const whole = answer(kind, (out) =>
      out
        .uint(1, 1 + random(4))
        .bytes(3, "owner")
        .duration(4, 1500)
        .uint(5, 2n ** 60n),
    );
    for (let changes = 1 + random(3); changes > 0; changes--) whole[random(whole.length)] = random(256);
    try {
      translate(decode(whole.subarray(0, whole.length - random(2))), kind, "a");
    } catch (error) {
      assert.ok(error instanceof RangeError, error);
      rejected++;
    }
  }
  assert.ok(rejected > 1000 && rejected < 19_000, `${rejected} were rejected`);
});
