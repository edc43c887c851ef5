// Runs the wrapper of examples/tracing with the OpenTelemetry SDK and a real node.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { compileFunction } from "node:vm";
import { context, metrics, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import { MeterProvider, MetricReader } from "@opentelemetry/sdk-metrics";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { Client, LockHeldError, LockLostError, SemaError } from "semanode";
import { startNode } from "semanode/testing";
import { awaitState, longTTL, shortTTL, timeout } from "./fixtures.js";

class ManualReader extends MetricReader {
  async onForceFlush() {}
  async onShutdown() {}
}

const exporter = new InMemorySpanExporter();
const reader = new ManualReader();
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));

// The example's imports cannot be resolved from its own directory, so this function passes them as parameters.
function loadWrapper(client) {
  const file = readFileSync(new URL("../../examples/tracing/traced.js", import.meta.url), "utf8");
  const source = file.replace(/^(import .*|export )/gm, "");
  const names = { trace, metrics, SpanStatusCode, SemaError };
  const traced = compileFunction(`${source}\nreturn traced;`, Object.keys(names))(...Object.values(names));
  return traced.bind(null, client);
}

const spanOf = (name) => exporter.getFinishedSpans().find((span) => span.attributes["sema.lock"] === name);
const eventsOf = (name) => spanOf(name).events.map((event) => event.name);

async function pointsOf(name) {
  const { resourceMetrics } = await reader.collect();
  const all = resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
  return all.find((metric) => metric.descriptor.name === name)?.dataPoints ?? [];
}

async function errorTypes() {
  return (await pointsOf("lock.errors")).map((point) => point.attributes.type);
}

describe("tracing", { timeout }, () => {
  const request = new AsyncLocalStorage();
  let node;
  let client;
  let traced;

  before(async () => {
    node = await startNode();
    client = node.client();
    traced = loadWrapper(client);
    await request.run("the first request", () => client.get("unused")); // starts the worker thread
  });
  after(() => node?.stop());

  it("shows a wait, and encloses the work", async (t) => {
    const rival = await client.lock("wait", { ttl: longTTL });
    const result = traced("wait", {}, () => trace.getActiveSpan());
    await awaitState(t, client, "wait", 1, 1);
    assert.deepEqual(await pointsOf("lock.wait"), []);
    await rival.release();

    assert.equal(await result, spanOf("wait"));
    assert.deepEqual(eventsOf("wait"), ["acquired"]);
    assert.equal(spanOf("wait").status.code, SpanStatusCode.UNSET);
    assert.equal((await pointsOf("lock.wait"))[0].value.count, 1);
  });

  it("shows failed work, but does not count it as an error of the lock", async () => {
    const failure = new Error("the work has failed");
    await assert.rejects(
      traced("failure", {}, () => Promise.reject(failure)),
      failure,
    );
    assert.equal(spanOf("failure").status.code, SpanStatusCode.ERROR);
    assert.deepEqual(await errorTypes(), []);
    assert.ok((await client.get("failure")).free);
  });

  it("shows a busy lock", async () => {
    await client.withLock("busy", () => assert.rejects(traced("busy", { wait: 0 }, assert.fail), LockHeldError));
    assert.deepEqual(eventsOf("busy"), []);
    assert.ok((await errorTypes()).includes("LockHeldError"));
  });

  it("shows a loss", async () => {
    const work = async ({ name, token, signal }) => {
      await Promise.all([once(signal, "abort"), client.releaseToken(name, token)]);
    };
    await assert.rejects(traced("loss", { ttl: shortTTL }, work), LockLostError);
    assert.equal(spanOf("loss").status.code, SpanStatusCode.ERROR);
    assert.ok((await errorTypes()).includes("LockLostError"));
  });

  it("gives a background warning no context of the request that started the thread", async (t) => {
    const warned = new Promise((resolve) => {
      t.mock.method(process, "emitWarning", () => resolve(request.getStore()));
    });
    const unreachable = new Client({ endpoints: node.endpoints });
    await node.stop();
    const abort = new AbortController();
    const call = request.run("a later request", () => unreachable.lock("unused", { signal: abort.signal }));
    const contextOfWarning = await warned; // that no node responds
    abort.abort();
    await assert.rejects(call);
    await unreachable.close();
    assert.equal(contextOfWarning, undefined);
  });
});
