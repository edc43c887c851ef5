// Shows the wait for a lock, and its loss, in OpenTelemetry's traces and metrics. Copy this file into your program, and
// import it only after the SDK has started, because an earlier meter records nothing.
import { metrics, SpanStatusCode, trace } from "@opentelemetry/api";
import { SemaError } from "semanode";

const tracer = trace.getTracer("locks");
const meter = metrics.getMeter("locks");
const waits = meter.createHistogram("lock.wait", { unit: "ms" });
const errors = meter.createCounter("lock.errors");

/**
 * Calls `client.withLock` in a span.
 *
 * @template T
 * @param {import("semanode").Client} client
 * @param {string} name
 * @param {import("semanode").LockOptions} options
 * @param {(lock: import("semanode").AcquiredLock) => Promise<T>} work
 * @returns {Promise<T>}
 */
export function traced(client, name, options, work) {
  const began = performance.now();
  return tracer.startActiveSpan("lock", { attributes: { "sema.lock": name } }, async (span) => {
    try {
      return await client.withLock(name, options, (lock) => {
        span.addEvent("acquired");
        waits.record(performance.now() - began);
        return work(lock);
      });
    } catch (error) {
      span.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
      if (error instanceof SemaError) errors.add(1, { type: error.name });
      throw error;
    } finally {
      span.end();
    }
  });
}
