// One Exchange stream: a gRPC stream that carries the concurrent calls to a node, many of them in each message.

import http2 from "node:http2";
import type { Socket } from "node:net";
import { monotonic } from "../clock.js";
import { messageOf } from "../errors.js";
import type { Fields } from "../protocol.js";
import { CANCEL, MAX_CALL_SIZE, type Request, translate, WAIT, writeRequest } from "./calls.js";
import { Failure, IDLE_TIME, LATE_TIME, TIMED_OUT } from "./http.js";
import type { Node } from "./nodes.js";
import { Message, Writer } from "./protobuf.js";

/** A gRPC message starts with a compression flag and its length. */
const PREFIX = 5;
const MAX_SENT = 32 << 10;
const MAX_RECEIVED = 4 << 20;
const WINDOW = 1 << 20;

/** IDs are never reused, so a response cannot be mistaken for that of another call. */
let lastId = 0;

/** One try of a call. Exactly one of its two results is reported, but a response may still follow a timeout. */
export interface StreamCall {
  kind: number;
  request: Request;
  clientId: string;
  respondWithin: number;
  /** `leader` is the leader's address if the node has forwarded the call, or "". */
  onResponse(status: number, body: Fields, leader: string): void;
  onFailure(failure: Failure): void;
}

interface Pending {
  readonly call: StreamCall;
  readonly sent: number;
  timer: NodeJS.Timeout;
  overdue: boolean;
}

export class Stream {
  readonly node: Node;
  /** The node has responded on this stream, so no proxy prevents its use. */
  established = false;
  readonly #session: http2.ClientHttp2Session;
  readonly #stream: http2.ClientHttp2Stream;
  readonly #socket: Socket;
  readonly #onEnd: (failed: boolean) => void;
  readonly #pending = new Map<number, Pending>();
  readonly #out = new Writer(MAX_SENT + MAX_CALL_SIZE);
  #received: Buffer | undefined;
  #lastReceived = 0;
  /** A call has timed out, and nothing has arrived since it was sent. */
  #silent = false;
  #ended = false;
  /** Ends a stream that is not established in time, or is idle. */
  #timer: NodeJS.Timeout;

  /** `onEnd` is called once, when the stream stops accepting calls. */
  constructor(node: Node, socket: Socket, headers: http2.OutgoingHttpHeaders, onEnd: (failed: boolean) => void) {
    this.node = node;
    this.#socket = socket;
    this.#onEnd = onEnd;
    // The URL provides only the scheme, because it could not express every address, such as one with an IPv6 zone.
    this.#session = http2.connect(node.endpoint.tls ? "https://node" : "http://node", {
      createConnection: () => socket,
      settings: { enablePush: false, initialWindowSize: WINDOW },
    });
    this.#session.on("connect", () => this.#session.destroyed || this.#session.setLocalWindowSize(WINDOW));
    this.#session.on("error", (error) => this.#fail(messageOf(error)));
    this.#session.on("goaway", () => this.end(true));
    this.#stream = this.#session.request({
      ...headers,
      ":authority": node.authority,
      ":method": "POST",
      ":path": "/sema.v1.Sema/Exchange",
      "content-type": "application/grpc",
      te: "trailers",
    });
    this.#stream.on("error", (error) => this.#fail(messageOf(error)));
    this.#stream.on("end", () => this.#fail("the node ended the stream"));
    this.#stream.on("close", () => this.#fail("the stream was closed"));
    this.#stream.on("data", (chunk: Buffer) => this.#receive(chunk));
    this.#timer = setTimeout(() => this.#fail(TIMED_OUT), LATE_TIME);
    this.#out.end(this.#begin(++lastId)); // a node rejects an empty call at once, and does not count it as an error
  }

  get ready(): boolean {
    return this.established && !this.#ended && !this.#silent && this.#stream.writableLength < WINDOW;
  }

  /** The number of calls without a response. */
  get load(): number {
    return this.#pending.size;
  }

  /** Sends a call on a stream that is ready, and returns its ID. */
  send(call: StreamCall): number {
    const id = ++lastId;
    const start = this.#begin(id);
    // The leader would drop a waiter at its deadline.
    if (call.kind !== WAIT) this.#out.uint(2, Math.ceil(call.respondWithin + LATE_TIME) * 1000);
    writeRequest(this.#out, call.kind, call.request, call.clientId);
    this.#out.end(start);
    const timer = setTimeout(() => this.#timeOut(id), call.respondWithin);
    this.#pending.set(id, { call, sent: monotonic(), timer, overdue: false });
    return id;
  }

  /** Abandons a call without reporting a result. A waiter keeps its queue position, as after an HTTP request. */
  cancel(id: number): void {
    if (!this.#pending.has(id)) return;
    if (!this.#socket.destroyed) {
      const start = this.#begin(id);
      this.#out.end(this.#out.begin(CANCEL)).end(start);
    }
    this.#forget(id);
  }

  /** Stops accepting calls, and closes the connection once the pending ones have their results. */
  end(failed: boolean): void {
    if (!this.#ended) {
      this.#ended = true;
      clearTimeout(this.#timer);
      this.#onEnd(failed);
    }
    if (this.#pending.size > 0) return;
    this.#session.destroy();
    this.#socket.destroy(); // the session would wait for a peer that may be frozen
  }

  /** Starts a Call in the next message, which is sent at the end of this turn of the event loop. */
  #begin(id: number): number {
    if (this.#out.length > MAX_SENT) this.#flush();
    if (this.#out.length === 0) {
      this.#out.length = PREFIX;
      setImmediate(() => this.#flush());
    }
    const start = this.#out.begin(1);
    this.#out.uint(1, id);
    return start;
  }

  #flush(): void {
    const { buffer, length } = this.#out;
    this.#out.length = 0;
    if (length === 0 || !this.#stream.writable) return;
    buffer.writeUInt32BE(length - PREFIX, 1);
    this.#stream.write(Buffer.from(buffer.subarray(0, length)));
    if (this.established && !this.#ended) this.#timer.refresh();
  }

  #receive(chunk: Buffer): void {
    const data = this.#received ? Buffer.concat([this.#received, chunk]) : chunk;
    let start = 0;
    try {
      while (data.length - start >= PREFIX) {
        const end = start + PREFIX + data.readUInt32BE(start + 1);
        if (data[start] !== 0 || end - start > MAX_RECEIVED) throw new RangeError("not a gRPC message");
        if (end > data.length) break;
        this.#handle(new Message(data, start + PREFIX, end));
        start = end;
      }
    } catch (error) {
      this.#fail(`invalid response: ${messageOf(error)}`);
    }
    this.#received = start < data.length ? data.subarray(start) : undefined;
  }

  /** Handles an ExchangeResponse. */
  #handle(message: Message): void {
    const now = monotonic();
    this.#lastReceived = now;
    this.#silent = false;
    if (!this.established && !this.#ended) {
      this.established = true;
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => this.end(false), IDLE_TIME);
    }
    for (const answer of message.messages(1)) {
      const id = answer.number(1);
      const pending = this.#pending.get(id);
      if (!pending) continue;
      const { call } = pending;
      const { status, body, queued, rejected } = translate(answer, call.kind, call.request.name);
      if (queued) this.cancel(id);
      else this.#forget(id);
      if (status < 500) this.node.latency.record(now - pending.sent);
      if (body) call.onResponse(status, body, answer.text(2));
      else {
        this.end(true); // after a rejection, the node delays the stream and with it all renewals
        call.onFailure(new Failure("unexpected response", { fault: "connection", maybeApplied: !rejected }));
      }
    }
    if (message.number(2)) this.end(true); // the node is shutting down
  }

  /** Fails a try, but keeps waiting for its response. If that arrives, the node is busy and not frozen. */
  #timeOut(id: number): void {
    const pending = this.#pending.get(id);
    if (!pending) return;
    const silent = this.#lastReceived <= pending.sent;
    if (!pending.overdue) {
      this.#silent ||= silent;
      pending.overdue = true;
      pending.timer = setTimeout(() => this.#timeOut(id), LATE_TIME);
      pending.call.onFailure(new Failure(TIMED_OUT));
    } else if (silent) this.#fail(TIMED_OUT);
    else this.cancel(id);
  }

  #forget(id: number): void {
    clearTimeout(this.#pending.get(id)?.timer);
    this.#pending.delete(id);
    if (this.#ended) this.end(false);
  }

  #fail(why: string): void {
    const failed = [...this.#pending.values()];
    this.#pending.clear();
    this.end(true);
    for (const { call, timer, overdue } of failed) {
      clearTimeout(timer);
      if (!overdue) call.onFailure(new Failure(why, { fault: "connection" }));
    }
  }
}
