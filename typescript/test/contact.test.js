// The warning of a client that has never had a response, in virtual time. warnings.test.js has the real causes.
import assert from "node:assert/strict";
import {
  assertBetween,
  disconnect,
  noLeader,
  rejection,
  Scope,
  sessionOf,
  startAcquire,
  success,
  virtual,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const { FirstContact } = await import("../dist/esm/worker/contact.js");
const { queryStatus } = await import("../dist/esm/worker/survey.js");
const { watch } = await import("../dist/esm/worker/watch.js");

const silentNode = () => fakeNode(() => [NEVER]);

/** Returns a client whose `call` starts an operation as the worker thread does, and resolves with its result or error. */
function clientOf(...nodes) {
  const session = sessionOf(...nodes);
  const warnings = [];
  session.contact = new FirstContact(session.nodes, (text) => warnings.push({ text, at: now() }));
  const call = (operation, scope = new Scope()) => {
    session.contact.noteCall();
    return operation(session, scope).catch((error) => error);
  };
  return { call, warnings };
}

const operations = {
  acquire: (session, scope) => startAcquire(session, { wait: 60_000 }, scope),
  status: (session, scope) => queryStatus(session, scope),
  watch: (session, scope) => watch(session, "", scope).next(),
};

for (const [name, operation] of Object.entries(operations)) {
  virtual(`silent nodes cause one warning within 3 s of the first ${name}`, async () => {
    const nodes = [await silentNode(), await silentNode(), await silentNode()];
    const { call, warnings } = clientOf(...nodes);
    await delay(5000);
    await call(operation);
    await call(operation);
    assert.equal(warnings.length, 1);
    assertBetween(warnings[0].at - 5000, 1000, 2500); // the rest is for the start of the worker thread
    for (const { endpoint } of nodes) assert.ok(warnings[0].text.includes(`:${endpoint.port}: no response yet`));
  });
}

// A canceled acquire is followed by an undo, which does wait for the node.
for (const name of ["status", "watch"]) {
  const operation = operations[name];
  virtual(`a ${name} that is canceled at once causes no warning, but a later one does`, async () => {
    const { call, warnings } = clientOf(await silentNode());
    const scope = new Scope();
    const canceled = call(operation, scope);
    await delay(10);
    scope.cancel();
    await canceled;
    await delay(10_000);
    assert.deepEqual(warnings, []);
    await call(operation);
    assert.equal(warnings.length, 1);
  });
}

virtual("a call that has given up on a silent node causes the warning", async () => {
  const { call, warnings } = clientOf(await silentNode());
  await call((session) => startAcquire(session, { wait: 100 }));
  await delay(3000);
  assert.equal(warnings.length, 1);
});

virtual("an acquire keeps trying after the warning", async () => {
  const node = await fakeNode(disconnect);
  const { call, warnings } = clientOf(node);
  const acquired = call(operations.acquire);
  await delay(3000);
  assert.equal(warnings.length, 1);
  node.reply = (_, body) => success(0, body);
  assert.equal((await acquired).hold.token, 1n);
});

virtual("the error page of a proxy is no response from a node", async () => {
  const { call, warnings } = clientOf(await fakeNode(() => [0, 502, "Bad Gateway"]));
  await call(operations.acquire);
  assert.match(warnings[0].text, /HTTP status 502: "Bad Gateway": check endpoints/);
});

virtual("the warning names a host without an address", async () => {
  const warnings = [];
  new FirstContact({ all: () => [], unresolved: () => ["n1"] }, (text) => warnings.push(text)).noteCall();
  await delay(3000);
  assert.match(warnings.join(), /^no response from any node: n1: cannot resolve the host name: check endpoints/);
});

virtual("a watch that waits for its node to catch up causes no warning", async () => {
  const node = await fakeNode((_op, _fields, _connection, response) => {
    response.write(":\n\n");
    return [NEVER];
  });
  const { call, warnings } = clientOf(node);
  call(operations.watch);
  await delay(10_000);
  assert.deepEqual(warnings, []);
});

for (const [title, reply, operation = operations.acquire] of [
  ["a grant", (_, body) => success(0, body)],
  ["a rejection", () => rejection(403, "DENIED")],
  ["the response of a node without a leader", () => noLeader()],
  ["the event of a watch", () => [0, 200, "data: {}\n\n"], operations.watch],
]) {
  virtual(`no warning follows ${title}, even if the cluster then fails`, async () => {
    const node = await fakeNode(reply);
    const { call, warnings } = clientOf(await silentNode(), node);
    await call(operation);
    node.reply = disconnect;
    await call(operations.acquire);
    assert.deepEqual(warnings, []);
  });
}
