// Sends calls to a cluster. Every node accepts every call, so a failed try moves on to the next node.

import { monotonic } from "../clock.js";
import {
  DeniedError,
  LockRevokedError,
  NotHeldError,
  OutcomeUnknownError,
  SemaError,
  UnavailableError,
} from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Settings } from "../settings.js";
import type { ClusterStatus } from "../types.js";
import type { Request } from "./calls.js";
import { Failure, REFUSED, TIMED_OUT, Transport } from "./http.js";
import { type Node, Nodes } from "./nodes.js";
import { type Expectation, interpret, interpretBody } from "./response.js";
import { Backoff, Budget, MAX_PAUSE } from "./retry.js";
import { combine } from "./status.js";
import { type Route, Streams } from "./streams.js";
import { Lane, Scope, sleep } from "./sync.js";

/** The time limit of a call, apart from its wait. */
export const CALL_TIME = 10_000;
/** The time limit for a node that is not busy. A try gets at most half of the remaining time, so another can follow. */
export const TRY_TIME = 2000;
const MIN_TRY_TIME = 100;
/** The shortest wait that is sent. Without any wait, a refusal would end the attempt and its queue position. */
export const SHORT_WAIT = 50;
export const MAX_RETRY_AFTER = 5000;
// A waiter must leave a failed node before the cluster drops its queue position, which takes 5 s.
const FIRST_PROBE_AFTER = 500;
const PROBE_INTERVAL = 1000;

export interface Call extends Expectation {
  method: "GET" | "POST";
  path: string;
  fields: object;
  scope: Scope;
  deadline: number;
  /** Bounds the connections. It is absent if the caller has reserved one. */
  lane?: Lane | undefined;
  /** The end of the wait, if `waits` is set. */
  waitUntil?: number;
  /** The first try may use a stream. The response then has fewer fields, and a wait ends once it has a position. */
  fast?: boolean;
  under?: string;
  /** The call keeps a lock or a queue position, so its retries do not wait for the retry budget. */
  exempt?: boolean;
  /** The call ends a lock, so its retries go before those of other calls. */
  urgent?: boolean;
  /** Whether a try may have taken effect. `send` updates it. */
  maybeApplied?: boolean;
}

interface Success {
  node: Node | undefined;
  body: Fields;
}

/** The failed tries of one call. */
export class Tries {
  /** The nodes that have failed since the last time that all of them had. */
  readonly failed = new Set<Node>();
  readonly #reasons = new Map<string, string>();
  readonly #nodes: Nodes;
  backoff = new Backoff();

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  get any(): boolean {
    return this.#reasons.size > 0;
  }

  /** Records a failure, and returns the pause before the next try. */
  note(node: Node | undefined, failure: Failure, maxRetryAfter: number): number {
    for (const host of this.#nodes.unresolved()) this.#reasons.set(host, "cannot resolve the host name");
    if (node) {
      // The last try has little time, so its timeout must not hide an earlier reason, such as a rejected certificate.
      if (failure.message !== TIMED_OUT || !this.#reasons.has(node.name)) this.#reasons.set(node.name, failure.message);
      if (failure.fault === "connection") return 0;
      if (failure.fault === "node") this.#nodes.avoid(node);
      this.failed.add(node);
    }
    const pause = this.backoff.next();
    if (failure.fault !== "cluster" && !this.#nodes.all().every((other) => this.failed.has(other))) return pause;
    this.failed.clear();
    return pause + Math.min(failure.retryAfter, maxRetryAfter);
  }

  /** Returns the error for a call whose time is up. */
  error({ maybeApplied, lockName }: Pick<Call, "maybeApplied" | "lockName">): SemaError {
    const details = lockName ? { lockName } : {};
    const list = [...this.#reasons].map(([node, why]) => `${node}: ${why}`).join("; ");
    const tried = list && ` (tried ${list})`;
    if (maybeApplied)
      return new OutcomeUnknownError(`no response, so the request may have taken effect${tried}`, details);
    let message = "no node completed the request in time";
    if (!this.any) message = "the request was not sent in time: this process has too many requests";
    else if ([...this.#reasons.values()].every((why) => why === REFUSED)) {
      message = 'no node is listening: check the endpoints, or start a local cluster with "semanode dev"';
    }
    return new UnavailableError(message + tried, details);
  }
}

export class Cluster {
  readonly nodes: Nodes;
  readonly transport: Transport;
  readonly streams: Streams;
  /** HTTP/1.1 needs a connection for each request in progress. Each kind has its own share, so none starves another. */
  readonly lanes = {
    renewals: new Lane(32),
    releases: new Lane(64),
    undos: new Lane(16),
    polls: new Lane(32),
    calls: new Lane(64),
  };
  readonly budget = new Budget();
  #mayRead = true;

  constructor(settings: Settings) {
    this.nodes = new Nodes(settings.endpoints);
    this.transport = new Transport(settings);
    this.streams = new Streams(this.nodes, this.transport);
  }

  /** Closes the connections that no call is using. */
  disconnect(): void {
    this.transport.closeIdle();
    this.streams.close();
  }

  /** Sends a call until it has a response, its time is up or it is canceled. A late success also counts. */
  async send(call: Call): Promise<Fields> {
    const { scope, deadline, maybeApplied: isRetry } = call;
    const tries = new Tries(this.nodes);
    let result: Success | undefined;
    let finished = false;
    const onLate = (late: Success) => {
      if (finished) return;
      result ??= late;
      scope.interrupt?.();
    };
    try {
      while (!result && monotonic() < deadline) {
        const lane = this.#route(call, tries) ? undefined : call.lane;
        if (lane && !(await lane.enter(deadline, scope))) break;
        const began = monotonic();
        let node: Node | undefined;
        let pause: number;
        try {
          await this.transport.credentials.refresh(deadline);
          const route = this.#route(call, tries);
          if (route) {
            node = route.stream.node;
            result ??= await this.#tryOnStream(route, call, onLate);
            break;
          }
          if (lane !== call.lane) continue; // the stream has become unusable
          node = await this.nodes.pick(tries.failed);
          result ??= { node, body: await this.#try(node, call, tries.any, onLate) };
          break;
        } catch (error) {
          if (!(error instanceof Failure)) {
            if (tries.any) this.budget.earn();
            throw isRetry ? error : afterRetry(error, call);
          }
          call.maybeApplied ||= error.maybeApplied && call.method === "POST";
          scope.check();
          if (result) break;
          if (node && error.message === TIMED_OUT) this.transport.discardIdle(node);
          const waited = Math.min(monotonic(), call.waitUntil ?? 0) - began;
          if (waited > MAX_PAUSE) tries.backoff = new Backoff();
          pause = tries.note(node, error, call.waits ? MAX_PAUSE : MAX_RETRY_AFTER);
        } finally {
          lane?.leave();
        }
        pause = Math.min(pause, deadline - monotonic());
        if (call.exempt || (call.waits && call.maybeApplied)) await sleep(pause, scope);
        else await this.budget.sleep(pause, deadline, scope, call.urgent);
      }
    } finally {
      finished = true;
    }
    if (!result) {
      scope.check();
      throw tries.error(call);
    }
    this.nodes.preferred = result.node;
    if (tries.any) this.budget.earn();
    return result.body;
  }

  /** Requests the status from all nodes at once until one responds, and combines their views. */
  async status(scope: Scope): Promise<ClusterStatus> {
    const deadline = monotonic() + CALL_TIME;
    const accept = (body: Fields, status: number) => status === 200 && Array.isArray(body.nodes);
    const request = { method: "GET", path: "/v1/status", fields: {}, deadline, accept } as const;
    const tries = new Tries(this.nodes);
    const query = async (node: Node, own: Scope): Promise<ClusterStatus | Error> => {
      if (!(await this.lanes.calls.enter(deadline, own))) return new Failure("too many requests");
      const result = await this.#try(node, { ...request, scope: own }, false).catch((error) => error);
      this.lanes.calls.leave();
      return result instanceof Failure && result.fault === "connection" ? await query(node, own) : result;
    };
    while (monotonic() < deadline) {
      await this.transport.credentials.refresh(deadline);
      if (!(await this.nodes.pick(tries.failed))) tries.note(undefined, new Failure("no address"), 0);
      scope.check();
      const targets = this.nodes.all().map((node) => ({ node, own: new Scope() }));
      scope.interrupt = () => targets.map(({ own }) => own.cancel());
      const results = await Promise.all(targets.map(async ({ node, own }) => [node, await query(node, own)] as const));
      scope.check();
      const views = new Map<string, ClusterStatus>();
      const failures = new Map(this.nodes.unresolved().map((host) => [host, "cannot resolve the host name"]));
      for (const [node, result] of results) {
        if (result instanceof Error) failures.set(node.name, result.message);
        else views.set(node.name, result);
      }
      if (views.size > 0) return combine(views, failures);
      for (const [node, error] of results) {
        if (!(error instanceof Failure)) throw error;
        tries.note(node, error, 0);
      }
      await sleep(Math.min(tries.backoff.next(), deadline - monotonic()), scope);
    }
    throw tries.error({});
  }

  /** Returns the stream for the next try, if it can use one. */
  #route(call: Call, tries: Tries): Route | undefined {
    if (!call.fast || tries.any) return undefined;
    return this.streams.route(call.path, call.fields as Request, call.waits === true);
  }

  #tryOnStream({ stream, kind, clientId }: Route, call: Call, onLate: (late: Success) => void): Promise<Success> {
    const { scope } = call;
    return new Promise((resolve, reject) => {
      if (scope.canceled) throw new Failure("canceled", { maybeApplied: false });
      let failed = false;
      const onFailure = (error: unknown) => {
        if (failed) return;
        failed = true;
        scope.interrupt = undefined;
        reject(error);
      };
      const onResponse = (status: number, response: Fields, leader: string) => {
        try {
          const body = interpretBody(status, undefined, response, call);
          const success = { node: (leader && this.streams.findLeader(leader)) || stream.node, body };
          if (!failed) {
            scope.interrupt = undefined;
            resolve(success);
          } else if (status === 200) onLate(success);
        } catch (error) {
          onFailure(error);
        }
      };
      const respondWithin = this.#limit(stream.node, call, call.deadline - monotonic());
      const id = stream.send({ kind, request: call.fields as Request, clientId, respondWithin, onResponse, onFailure });
      scope.interrupt = () => {
        stream.cancel(id);
        onFailure(new Failure("canceled"));
      };
    });
  }

  /** Returns the time limit of a try at a node, when the call has this much time left. */
  #limit(node: Node, call: Call, left: number): number {
    const share = !call.waits || left >= 2 * TRY_TIME || this.nodes.all().length > 1 ? 2 : 1;
    return node.latency.extend(Math.min(TRY_TIME, Math.max(MIN_TRY_TIME, left / share)));
  }

  async #try(node: Node | undefined, call: Call, repeated: boolean, onLate?: (late: Success) => void): Promise<Fields> {
    const { method, path, scope, under } = call;
    if (!node || scope.canceled) throw new Failure("no address", { maybeApplied: false });
    const left = call.deadline - monotonic();
    const fields: Fields = { ...call.fields };
    let wait = 0;
    if (call.waits) {
      // A retry waits longer, in case the cluster was too slow for the first try.
      wait = Math.ceil(Math.max((call.waitUntil ?? 0) - monotonic(), repeated ? 2 * SHORT_WAIT : SHORT_WAIT));
      fields.wait = `${wait}ms`;
    }
    if (call.maybeApplied && path === "/v1/acquire") fields.retry = true;
    const limit = (time: number) => this.#limit(node, call, time);
    const noteSuccess = this.streams.noteRequest(node, fields.client);
    const exchange = this.transport.open(node, {
      method,
      target: method === "GET" ? `${path}?${new URLSearchParams(fields as Record<string, string>)}` : path,
      body: method === "POST" ? JSON.stringify(fields) : undefined,
      under,
      connectWithin: limit(left),
      wait,
      respondWithin: limit(left - wait),
      onLate: (status, text) => {
        try {
          if (status === 200) onLate?.({ node, body: interpret(status, undefined, text, call) });
        } catch {
          exchange.discard();
        }
      },
    });
    scope.interrupt = () => exchange.abort("canceled");
    if (wait > FIRST_PROBE_AFTER) {
      node.waits.set(exchange, call.lockName ?? "");
      if (!node.probing) void this.#keepProbing(node, repeated ? TRY_TIME : TRY_TIME / 2);
    }
    try {
      const response = await exchange.response;
      if (!response.complete) exchange.limit(method === "GET" ? Math.max(left, MIN_TRY_TIME) : limit(left - wait));
      const text = await exchange.read(response);
      const body = interpret(response.statusCode ?? 0, response.headers["retry-after"], text, call);
      noteSuccess(response.headers["sema-client-id"]);
      return body;
    } catch (error) {
      // After an invalid response, the connection may be out of step with its requests.
      if (error instanceof Failure && error.fault === "node") exchange.discard();
      throw error;
    } finally {
      scope.interrupt = undefined;
      node.waits.delete(exchange);
      exchange.close();
    }
  }

  /** Fails the waits at a node that hangs or has lost the leader. They get no response that could show it. */
  async #keepProbing(node: Node, firstLimit: number): Promise<void> {
    node.probing = true;
    await sleep(FIRST_PROBE_AFTER);
    for (let limit = firstLimit; node.waits.size > 0; limit = TRY_TIME) {
      const [name = ""] = node.waits.values();
      if (!(await this.#probe(node, name, limit))) {
        this.transport.discardIdle(node);
        for (const exchange of node.waits.keys()) exchange.abort("the node does not respond, or cannot reach a leader");
      }
      await sleep(PROBE_INTERVAL);
    }
    node.probing = false;
  }

  /** Reports whether a node can reach a leader, by a request that only the leader answers. */
  async #probe(node: Node, name: string, limit: number): Promise<boolean> {
    // A waiter without the permission to read may still renew, and no lock has this token.
    const request = this.#mayRead
      ? ({ method: "GET", path: "/v1/get", fields: { name } } as const)
      : ({ method: "POST", path: "/v1/touch", fields: { name, token: String(2n ** 63n - 1n) } } as const);
    try {
      const accept = (_: Fields, status: number) => status === 200;
      await this.#try(node, { ...request, accept, scope: new Scope(), deadline: monotonic() + 2 * limit }, false);
    } catch (error) {
      if (error instanceof Failure) return error.fault === "connection" || error.fault === "cluster";
      if (error instanceof DeniedError) this.#mayRead = false;
    }
    return true;
  }
}

/** A rejected retry does not prove that an earlier try had no effect. */
function afterRetry(error: unknown, { maybeApplied, lockName }: Call): unknown {
  const conclusive = error instanceof NotHeldError || error instanceof LockRevokedError;
  if (!maybeApplied || conclusive || !(error instanceof SemaError)) return error;
  const message = `an earlier try may have taken effect, and the retry failed: ${error.message}`;
  return new OutcomeUnknownError(message, { lockName });
}
