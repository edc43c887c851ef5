// The fast path: the first try of an acquire, a renewal or a release uses an Exchange stream if one is ready. Streams
// open in the background, so no call waits for one. A retry uses the HTTP API, with the same idempotency key, except
// that a renewal may try the stream of each node once.

import { monotonic } from "../clock.js";
import type { Call } from "./call.js";
import { ACQUIRE, kindOf, type Request, WAIT } from "./calls.js";
import type { Transport } from "./http.js";
import type { Node, Nodes } from "./nodes.js";
import { Stream } from "./stream.js";
import { StreamPauses } from "./stream-pauses.js";
import { SWITCH_TIME } from "./timeouts.js";

/** A node stops reading a stream with 16,384 pending calls. Acquires leave most of that to renewals and releases. */
const MAX_LOAD = 12_288;
const MAX_LOAD_FOR_ACQUIRES = 1024;
/** A new stream needs up to this many round trips for its connection, for TLS and for its ping. */
const ROUND_TRIPS_TO_OPEN = 4;

/** How a request can be sent on a stream. */
export interface Route {
  stream: Stream;
  kind: number;
  clientId: string;
  /** If false, the stream or its node is suspected, so the request must also be sent over HTTP. */
  preferred: boolean;
}

/** The streams to the nodes of one cluster. */
export class Streams {
  readonly #nodes: Nodes;
  readonly #transport: Transport;
  readonly #streams = new Map<Node, Stream>();
  readonly #pauses = new StreamPauses();
  /** A leader may be unreachable for a long time, which must not delay its stream once it responds over HTTP. */
  readonly #hintPauses = new StreamPauses();
  /** A stream that has since ended was established. */
  #wasEstablished = false;
  /** The gRPC client ID for each `client` of the HTTP API. It depends on the caller's identity. */
  #clientIds = new Map<unknown, string>();
  /** A node has reported a client ID. Behind a proxy that removes it, a node gets only HTTP requests. */
  #supported = false;
  #token: unknown;
  #context: unknown;

  constructor(nodes: Nodes, transport: Transport) {
    this.#nodes = nodes;
    this.#transport = transport;
  }

  /** Returns the route for a POST request, or undefined if it must use the HTTP API. A retry passes its node. */
  route(call: Call, retryAt?: Node): Route | undefined {
    const { path, fields, waits = false } = call;
    const request = fields as Request;
    const clientIds = this.#currentIds();
    if (this.#streams.size === 0) return undefined;
    let stream = this.#responsiveStream(retryAt ?? this.#nodes.first());
    const preferred = stream !== undefined;
    // Renewals use even a suspected stream. If all nodes are slow, the HTTP connections cannot carry many of them.
    if (call.kind === "scheduled renewal" && !retryAt) stream ??= this.#anyReadyStream();
    if (!stream) return undefined;

    const kind = kindOf(path, request, waits);
    if (!kind) return undefined;
    const acquires = kind === ACQUIRE || kind === WAIT;
    const maxLoad = acquires ? MAX_LOAD_FOR_ACQUIRES : MAX_LOAD;
    if (stream.load >= maxLoad) return undefined;
    const clientId = acquires ? clientIds.get(request.client) : "";
    if (clientId === undefined) return undefined;
    return { stream, kind, clientId, preferred };
  }

  /** Returns a function that records the success of an HTTP request, given the response's Sema-Client-Id header. */
  noteRequest(node: Node, { kind, fields, switchTime = SWITCH_TIME }: Call): (clientId: unknown) => void {
    const began = monotonic();
    const clientIds = this.#currentIds(); // a later identity must not get the ID of this one
    return (clientId) => {
      if (typeof clientId === "string" && /^[0-9a-f]{32}$/.test(clientId)) {
        clientIds.set((fields as Request).client, clientId);
        this.#supported = true;
      }
      if (kind === "scheduled renewal") this.#endIfHung(node, began, switchTime);
      if (this.#supported) this.#open(node, this.#pauses);
    };
  }

  /**
   * Ends a stalled stream, given the start of an HTTP request to the same address that has since reached the leader.
   * The address is then probably a load balancer, which sends the next stream to a working node. While the cluster has
   * no leader, no request overtakes a stream, so none is replaced.
   */
  endIfOvertaken(node: Node, requestBegan: number): void {
    const stream = this.#streams.get(node);
    if (stream?.stalledAt === undefined) return;
    if (stream.stalledAt <= requestBegan) stream.end(true);
  }

  /** Returns the node with this address if it is one of the endpoints and its stream responds. */
  findLeader(address: string): Node | undefined {
    const node = this.#nodes.all().find((node) => node.hasAddress(address));
    if (!node) return undefined;
    const stream = this.#open(node, this.#hintPauses);
    if (!stream || stream.silent) return undefined;
    return node;
  }

  /** Closes each stream once its pending calls have their results. */
  close(): void {
    for (const stream of this.#streams.values()) stream.end(false);
  }

  /** Returns the stream to a node, unless it is unusable or suspected. */
  #responsiveStream(node: Node | undefined): Stream | undefined {
    const stream = node && this.#streams.get(node);
    if (!stream?.ready || stream.silent) return undefined;
    return stream;
  }

  /** Ends a stream that takes much longer to open than a renewal over HTTP suggests. */
  #endIfHung(node: Node, renewalBegan: number, switchTime: number): void {
    const stream = this.#streams.get(node);
    if (!stream || stream.established) return;
    const now = monotonic();
    const roundTrip = now - renewalBegan;
    const needed = ROUND_TRIPS_TO_OPEN * roundTrip;
    if (now - stream.opened > needed + switchTime) stream.end(true);
  }

  #anyReadyStream(): Stream | undefined {
    return [...this.#streams.values()].find(({ ready }) => ready);
  }

  /** Returns the client IDs. If the credentials have changed, it discards them and the streams first. */
  #currentIds(): Map<unknown, string> {
    const { token, context } = this.#transport.credentials;
    if (token !== this.#token || context !== this.#context) {
      this.#token = token;
      this.#context = context;
      this.#clientIds = new Map();
      this.close();
    }
    return this.#clientIds;
  }

  /** Returns the stream to a node, and opens one if that is possible now. */
  #open(node: Node, pauses: StreamPauses): Stream | undefined {
    const existing = this.#streams.get(node);
    if (existing) return existing;
    if (node.endpoint.path) return undefined; // a gRPC method cannot have a path prefix
    if (pauses.isPaused(node)) return undefined;

    const socket = this.#transport.connectHttp2(node);
    const stream = new Stream(node, socket, this.#transport.headers(), (failed) => {
      this.#streams.delete(node);
      if (stream.established) this.#wasEstablished = true;
      if (failed) pauses.noteFailure(stream, this.#streamsWork());
    });
    this.#streams.set(node, stream);
    return stream;
  }

  #streamsWork(): boolean {
    return this.#wasEstablished || [...this.#streams.values()].some(({ established }) => established);
  }
}
