// One Exchange stream: a gRPC stream that carries the concurrent calls to a node, many of them in each message.

import http2 from "node:http2";
import type { Socket } from "node:net";
import { monotonic } from "../clock.js";
import { messageOf } from "../errors.js";
import type { Fields } from "../protocol.js";
import { CANCEL, MAX_CALL_SIZE, type Request, translate, WAIT, writeRequest } from "./calls.js";
import { Failure } from "./failure.js";
import type { Node } from "./nodes.js";
import { Message, Writer } from "./protobuf.js";
import { IDLE_TIME, MAX_TRY_TIME } from "./timeouts.js";

/** A gRPC message starts with a compression flag and its length. */
const PREFIX = 5;
const MAX_SENT = 32 << 10;
const MAX_RECEIVED = 4 << 20;
const WINDOW = 1 << 20;

// The field numbers of ExchangeRequest and ExchangeResponse, and of the Call and Answer messages in them.
const CALLS = 1;
const ANSWERS = 1;
const DRAINING = 2;
const ID = 1;
const TIMEOUT = 2;
const LEADER = 2;

/** IDs are never reused, so a response cannot be mistaken for that of another call. */
let lastId = 0;

interface Answer {
  status: number;
  body: Fields;
  /** The leader's address if the node has forwarded the call, or "". */
  leader: string;
}

interface Pending {
  kind: number;
  name: string;
  resolve(answer: Answer): void;
  reject(failure: Failure): void;
}

export class Stream {
  readonly node: Node;
  /** The node has responded on this stream, so no proxy prevents its use. */
  established = false;
  readonly opened = monotonic();
  /** Nothing has arrived since the stream was opened, or since a late call was sent. */
  silent = false;
  /** When a call was first late or failed since the last result. A node without a leader still responds to pings. */
  stalledAt: number | undefined;
  readonly #session: http2.ClientHttp2Session;
  readonly #stream: http2.ClientHttp2Stream;
  readonly #socket: Socket;
  readonly #onEnd: (failed: boolean) => void;
  readonly #pending = new Map<number, Pending>();
  readonly #out = new Writer(MAX_SENT + MAX_CALL_SIZE);
  #received: Buffer | undefined;
  #lastReceived = 0;
  #lastResult = Number.NEGATIVE_INFINITY;
  #ended = false;
  /** Ends a stream that stays silent or idle. */
  #timer: NodeJS.Timeout | undefined;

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
    this.#session.on("connect", () => {
      if (!this.#session.destroyed) this.#session.setLocalWindowSize(WINDOW);
    });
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
    this.suspect(monotonic());
  }

  /** Marks the stream as silent and pings the node, unless something has arrived since that time. */
  suspect(since: number): void {
    if (this.silent || this.#ended || this.#lastReceived > since) return;
    this.silent = true;
    this.#endAfter(MAX_TRY_TIME, true);
    // The ping is an empty call. A node rejects it at once, and does not count it as an error.
    const call = this.#beginCall(++lastId);
    this.#out.end(call);
  }

  /** Records that a call has no result. The stream is stalled unless another call has had one since it was sent. */
  noteMissingResult(sent: number): void {
    if (this.#lastResult <= sent) this.stalledAt ??= monotonic();
  }

  /** Records a response that only a leader can have produced. */
  noteResult(): void {
    this.#lastResult = this.#lastReceived;
    this.stalledAt = undefined;
  }

  get ready(): boolean {
    return this.established && !this.#ended && this.#stream.writableLength < WINDOW;
  }

  /** The number of calls without a response. */
  get load(): number {
    return this.#pending.size;
  }

  /** Sends a call on a stream that is ready. The caller must cancel it if no answer arrives. */
  send(kind: number, request: Request, clientId: string): { id: number; answer: Promise<Answer> } {
    const id = ++lastId;
    const call = this.#beginCall(id);
    // The leader would drop a waiter at its deadline.
    if (kind !== WAIT) this.#out.uint(TIMEOUT, MAX_TRY_TIME * 1000);
    writeRequest(this.#out, kind, request, clientId);
    this.#out.end(call);
    const answer = new Promise<Answer>((resolve, reject) => {
      this.#pending.set(id, { kind, name: request.name, resolve, reject });
    });
    return { id, answer };
  }

  /** Abandons a call without reporting a result. A waiter keeps its queue position, as after an HTTP request. */
  cancel(id: number): void {
    if (!this.#pending.has(id)) return;
    if (!this.#socket.destroyed) {
      const call = this.#beginCall(id);
      const cancellation = this.#out.begin(CANCEL);
      this.#out.end(cancellation);
      this.#out.end(call);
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

  #endAfter(time: number, failed: boolean): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.end(failed), time);
  }

  /** Starts a Call in the next message, and returns the argument for `Writer.end`. */
  #beginCall(id: number): number {
    if (this.#out.length > MAX_SENT) this.#flush();
    if (this.#out.length === 0) this.#beginMessage();
    const call = this.#out.begin(CALLS);
    this.#out.uint(ID, id);
    return call;
  }

  #beginMessage(): void {
    this.#out.length = PREFIX;
    // On a busy stream, the calls of one turn of the event loop share a message. An idle one saves that turn.
    if (this.#pending.size > 0) setImmediate(this.#flush);
    else process.nextTick(this.#flush);
  }

  readonly #flush = (): void => {
    const { buffer, length } = this.#out;
    this.#out.length = 0;
    if (length === 0 || !this.#stream.writable) return;
    buffer.writeUInt32BE(length - PREFIX, 1);
    // The writer reuses its buffer, so the stream gets a copy.
    this.#stream.write(Buffer.from(buffer.subarray(0, length)));
    const awaitsIdleness = !this.silent && !this.#ended;
    if (awaitsIdleness) this.#timer?.refresh();
  };

  /** Handles the complete gRPC messages that have arrived, and keeps the rest. */
  #receive(chunk: Buffer): void {
    const data = this.#received ? Buffer.concat([this.#received, chunk]) : chunk;
    let start = 0;
    try {
      while (data.length - start >= PREFIX) {
        const compressed = data[start] !== 0;
        const size = PREFIX + data.readUInt32BE(start + 1);
        if (compressed || size > MAX_RECEIVED) throw new RangeError("not a gRPC message");
        if (start + size > data.length) break;
        this.#handleResponse(new Message(data, start + PREFIX, start + size));
        start += size;
      }
    } catch (error) {
      this.#fail(`invalid response: ${messageOf(error)}`);
    }
    this.#received = start < data.length ? data.subarray(start) : undefined;
  }

  #handleResponse(response: Message): void {
    this.#lastReceived = monotonic();
    if (this.silent && !this.#ended) {
      this.silent = false;
      this.established = true;
      this.#endAfter(IDLE_TIME, false);
    }
    for (const answer of response.messages(ANSWERS)) this.#handleAnswer(answer);
    if (response.number(DRAINING)) this.end(true); // the node is shutting down
  }

  #handleAnswer(answer: Message): void {
    const id = answer.number(ID);
    const call = this.#pending.get(id);
    if (!call) return;
    const { status, body, queued, rejected } = translate(answer, call.kind, call.name);
    if (queued) this.cancel(id);
    else this.#forget(id);
    if (body) {
      call.resolve({ status, body, leader: answer.text(LEADER) });
      return;
    }
    this.end(true); // after a rejection, the node delays the stream and with it all renewals
    call.reject(new Failure("unexpected response", { fault: "connection", maybeApplied: !rejected }));
  }

  #forget(id: number): void {
    this.#pending.delete(id);
    if (this.#ended) this.end(false);
  }

  #fail(why: string): void {
    for (const call of this.#pending.values()) call.reject(new Failure(why, { fault: "connection" }));
    this.#pending.clear();
    this.end(true);
  }
}
