import type { IncomingMessage } from "node:http";
import { monotonic } from "../clock.js";
import { NotHeldError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Call } from "./call.js";
import type { FirstContact } from "./contact.js";
import type { Exchange } from "./exchange.js";
import { Failure, TIMED_OUT } from "./failure.js";
import { hasHeartbeats, readHeartbeats } from "./heartbeats.js";
import type { Transport } from "./http.js";
import { LongWait } from "./long-wait.js";
import type { Node } from "./nodes.js";
import type { Prober } from "./probes.js";
import { interpret, interpretBody } from "./response.js";
import type { Streams } from "./streams.js";
import { FIRST_PROBE_AFTER, SHORT_WAIT } from "./timeouts.js";
import { Try } from "./try.js";

/** The parts of a Cluster that a try uses. */
interface Context {
  readonly transport: Transport;
  readonly contact: FirstContact;
  readonly streams: Streams;
  readonly prober: Prober;
}

interface Options {
  isRetry?: boolean;
}

/** A try over HTTP/1.1. */
export class HttpTry extends Try {
  readonly response: Promise<Fields>;
  readonly #call: Call;
  readonly #streams: Streams;
  readonly #exchange: Exchange;
  readonly #longWait: LongWait | undefined;

  constructor({ transport, contact, streams, prober }: Context, node: Node, call: Call, options: Options = {}) {
    super(node);
    const { method, path, under } = call;
    const fields: Fields = { ...call.fields };
    if (call.waits) {
      // A retry waits longer, in case the cluster was too slow for the first try.
      const shortest = options.isRetry ? 2 * SHORT_WAIT : SHORT_WAIT;
      const left = (call.waitUntil ?? 0) - this.began;
      this.wait = Math.ceil(Math.max(left, shortest));
      fields.wait = `${this.wait}ms`;
    }
    if (call.maybeApplied && path === "/v1/acquire") fields.retry = true;

    const isLong = this.wait > FIRST_PROBE_AFTER;
    const noteSuccess = streams.noteRequest(node, call);
    this.#call = call;
    this.#streams = streams;
    this.#exchange = transport.open(node, {
      method,
      target: method === "GET" ? `${path}?${new URLSearchParams(fields as Record<string, string>)}` : path,
      body: method === "POST" ? JSON.stringify(fields) : undefined,
      under,
      untilQueued: call.waits && call.mayStream,
      heartbeats: isLong,
      isRelease: call.kind === "release",
    });
    if (isLong) this.#longWait = new LongWait(this, call, prober.probesOf(node));
    contact.noteTry();
    this.response = this.#receive(contact, noteSuccess);
  }

  get sentAt(): number | undefined {
    return this.#exchange.sentAt;
  }

  abort(): void {
    this.#exchange.abort(TIMED_OUT);
  }

  async #receive(contact: FirstContact, noteSuccess: (clientId: unknown) => void): Promise<Fields> {
    const exchange = this.#exchange;
    try {
      const response = await exchange.response;
      this.#noteHead(response);
      const body = await this.#read(response);
      this.#longWait?.noteResult();
      contact.noteResponse();
      this.#noteResult();
      noteSuccess(response.headers["sema-client-id"]);
      return body;
    } catch (error) {
      const fromNode = !(error instanceof Failure) || error.fromNode;
      if (fromNode) this.#longWait?.noteResult();
      if (error instanceof NotHeldError) this.#noteResult();
      contact.noteError(this.node, error, this.began);
      if (error instanceof Failure) this.#noteFailure(error);
      throw error;
    } finally {
      this.#longWait?.close();
      exchange.close();
    }
  }

  async #read(response: IncomingMessage): Promise<Fields> {
    const longWait = this.#longWait;
    if (longWait && hasHeartbeats(response)) {
      const result = await readHeartbeats(this.#exchange, response, (hasLeader) => longWait.noteHeartbeat(hasLeader));
      return interpretBody(result.status, result.retryAfter, result.body, this.#call, result.text);
    }
    const text = await this.#exchange.read(response);
    return interpret(response.statusCode ?? 0, response.headers["retry-after"], text, this.#call);
  }

  #noteResult(): void {
    const reachedLeader = this.#call.method === "POST"; // a node can serve some reads alone
    if (reachedLeader) this.#streams.endIfOvertaken(this.node, this.began);
  }

  #noteFailure({ fault }: Failure): void {
    // After an invalid response, the connection may be out of step with its requests.
    if (fault === "node") this.#exchange.discard();
    // Every election ends all long waits, which must not cost them their connections.
    if (fault === "request" && !this.#longWait) this.#exchange.noteNoLeader();
  }

  #noteHead({ statusCode = 0, headers }: IncomingMessage): void {
    this.downloading = this.#call.method === "GET";
    this.node.leader = headers["sema-leader"];
    // A node without a leader is slow too, but waiting for it does not help. A stale get is fast under any load.
    const isStale = Boolean((this.#call.fields as Fields).stale);
    const showsLoad = !this.#longWait && statusCode < 500 && !isStale;
    if (showsLoad) this.node.latency.record(monotonic() - this.began - this.wait);
  }
}
