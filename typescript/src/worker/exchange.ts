import type http from "node:http";
import type { Socket } from "node:net";
import { monotonic } from "../clock.js";
import { messageOf } from "../errors.js";
import { Failure, REFUSED, TIMED_OUT } from "./failure.js";
import type { Health } from "./pool.js";

export const MAX_BODY = 64 << 20;

const UNKNOWN_CA = "the node's certificate is from an unknown CA: check ca";
/** The explanations of errors that occur before a node has seen the request. */
const HINTS: [RegExp, string][] = [
  [/ECONNREFUSED/, REFUSED],
  [/wrong version number/, "the node does not use TLS: use http://, or omit ca"],
  [/alert certificate required/, "the node requires a client certificate: pass cert and key"],
  [/unable to verify|issuer certificate|self.signed/, UNKNOWN_CA],
];

/** The start of a grant or renewal, which may follow heartbeats. */
const GRANT = /^(\{"leader".*\n)*(\{"status":200,"body":)?\{"status":"ACQUIRED"/;

/** The last grant or renewal that arrived on each connection. */
const lastGrants = new WeakMap<Socket, string>();

/** Two grants or renewals differ at least in their expiry, so an equal one is a copy of the earlier response. */
function isDuplicate(socket: Socket, text: string): boolean {
  return text === lastGrants.get(socket);
}

function rememberGrant(socket: Socket, text: string): void {
  if (GRANT.test(text)) lastGrants.set(socket, text);
}

function healthOf({ statusCode = 0, headers }: http.IncomingMessage): Health {
  if (statusCode === 401 || statusCode === 403) return "rejected";
  if (headers["sema-leader"] === "none") return "no leader";
  return statusCode < 500 ? "has leader" : "unknown";
}

/** One request and its response. Its promises reject with a Failure. The caller must close it. */
export class Exchange {
  readonly response: Promise<http.IncomingMessage>;
  readonly #request: http.ClientRequest;
  #timer: NodeJS.Timeout | undefined;
  #aborted: Failure | undefined;
  #onClose: ((health: Health) => void) | undefined;
  #health: Health = "unknown";
  sentAt: number | undefined;

  /** `onClose` is called once. */
  constructor(request: http.ClientRequest, body: string | undefined, onClose: (health: Health) => void) {
    this.#onClose = onClose;
    this.#request = request;
    this.response = new Promise((resolve, reject) => {
      request.on("response", (response) => {
        this.#health = healthOf(response);
        resolve(response);
      });
      request.on("error", (error) => reject(this.failure(error)));
    });
    const send = () => {
      this.sentAt = monotonic();
      request.end(body);
    };
    if (request.reusedSocket) {
      send();
      return;
    }
    // A request that is written only after the handshake has certainly had no effect if that fails.
    request.on("socket", (socket) => socket.once("encrypted" in socket ? "secureConnect" : "connect", send));
  }

  /** Replaces the time limit. Without an argument, it removes the limit. */
  limit(time?: number): void {
    clearTimeout(this.#timer);
    if (time !== undefined) this.#timer = setTimeout(() => this.abort(TIMED_OUT), time);
  }

  abort(why: string): void {
    this.#aborted ??= new Failure(why, { maybeApplied: this.sentAt !== undefined });
    this.#request.destroy(this.#aborted);
  }

  /** Reads the whole body. `onChunk` receives each part as it arrives. */
  read(response: http.IncomingMessage, onChunk?: (chunk: string) => void): Promise<string> {
    const { socket } = response;
    return new Promise((resolve, reject) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("error", (error) => reject(this.failure(error)));
      response.on("data", (chunk: string) => {
        text += chunk;
        if (text.length > MAX_BODY) this.abort("the response is too large");
        else onChunk?.(chunk);
      });
      response.on("end", () => {
        if (isDuplicate(socket, text)) {
          socket.destroy();
          reject(new Failure("the response is a duplicate", { fault: "connection" }));
        } else {
          rememberGrant(socket, text);
          resolve(text);
        }
      });
    });
  }

  /** Converts an error of the connection. A pooled one may have been broken before the request. */
  failure(error: unknown): Failure {
    if (this.#aborted) return this.#aborted;
    const message = messageOf(error);
    const hint = HINTS.find(([pattern]) => pattern.test(message))?.[1];
    const fault = this.#request.reusedSocket ? "connection" : "node";
    const maybeApplied = this.sentAt !== undefined && !hint;
    return new Failure(hint ?? message.trim(), { maybeApplied, fault });
  }

  /** Records that the node could not reach a leader, which its Sema-Leader header shows only after some seconds. */
  noteNoLeader(): void {
    this.#health = "no leader";
  }

  /** Closes the connection, so that no later request uses it. */
  discard(): void {
    this.#request.socket?.destroy();
  }

  /** Ends the exchange. After a complete response, its connection stays open for the next request. */
  close(): void {
    this.limit();
    this.#request.destroy();
    this.#onClose?.(this.#health);
    this.#onClose = undefined;
  }
}
