import http from "node:http";
import https from "node:https";
import net, { type Socket } from "node:net";
import tls from "node:tls";
import { messageOf } from "../errors.js";
import type { Settings } from "../settings.js";
import { checkHost, hostOf } from "../tls.js";
import { Credentials } from "./credentials.js";
import { Failure, REFUSED, TIMED_OUT } from "./failure.js";
import type { Node } from "./nodes.js";
import { IDLE_TIME } from "./timeouts.js";

export const MAX_BODY = 64 << 20;

const AGENT_OPTIONS = { keepAlive: true, maxFreeSockets: 128, timeout: IDLE_TIME };

const UNKNOWN_CA = "the node's certificate is from an unknown CA: check ca";
const HINTS: [RegExp, string][] = [
  [/ECONNREFUSED/, REFUSED],
  [/wrong version number/, "the node does not use TLS: use http://, or omit ca"],
  [/alert certificate required/, "the node requires a client certificate: pass cert and key"],
  [/unable to verify|issuer certificate|self.signed/, UNKNOWN_CA],
];

export interface HttpRequest {
  method: "GET" | "POST";
  target: string;
  body?: string | undefined;
  under?: string | undefined;
  untilQueued?: boolean | undefined;
}

/** The connections to the nodes of one cluster. */
export class Transport {
  readonly credentials: Credentials;
  readonly #serverName: string | undefined;
  /** Replaces the default check of a certificate's names if there is an explicit CA or server name. */
  readonly #identityCheck: Pick<tls.ConnectionOptions, "checkServerIdentity"> = {};
  readonly #plain = new http.Agent(AGENT_OPTIONS);
  readonly #secure: https.Agent;

  constructor(settings: Settings) {
    this.credentials = new Credentials(settings);
    this.#serverName = settings.serverName && hostOf(settings.serverName);
    if (settings.ca || this.#serverName) {
      const check = settings.ca ? checkHost : tls.checkServerIdentity;
      this.#identityCheck.checkServerIdentity = (host, cert) => check(this.#serverName ?? hostOf(host), cert);
    }
    // A resumed TLS session would keep the identity of a certificate that has been replaced.
    this.#secure = new https.Agent({ ...AGENT_OPTIONS, ...this.#identityCheck, maxCachedSessions: 0 });
  }

  open(node: Node, request: HttpRequest): Exchange {
    const { port, path } = node.endpoint;
    const headers: http.OutgoingHttpHeaders = { host: node.authority, ...this.headers() };
    if (request.under) headers["sema-under"] = request.under;
    if (request.untilQueued) headers["sema-wait-until"] = "queued";
    if (request.body) headers["content-type"] = "application/json";
    const options = { host: node.address, port, method: request.method, path: path + request.target, headers };
    const started = node.endpoint.tls
      ? https.request({ ...options, ...this.#tlsOptions(node), agent: this.#secure })
      : http.request({ ...options, agent: this.#plain });
    return new Exchange(started, request.body);
  }

  /** Returns the headers that every request has. */
  headers(): Record<string, string> {
    const { token } = this.credentials;
    return { "user-agent": "semanode-node", ...(token && { authorization: `Bearer ${token}` }) };
  }

  connectHttp2(node: Node): Socket {
    const options = { host: node.address, port: node.endpoint.port };
    if (!node.endpoint.tls) return net.connect(options);
    return tls.connect({ ...options, ...this.#tlsOptions(node), ...this.#identityCheck, ALPNProtocols: ["h2"] });
  }

  /** Closes the idle connections to a node, or to all. Behind a load balancer, they may be dead while new ones work. */
  discardIdle(node?: Node): void {
    const prefix = node ? `${node.address}:${node.endpoint.port}:` : "";
    const pools = [this.#plain, this.#secure].flatMap(({ freeSockets }) => Object.entries(freeSockets));
    for (const socket of pools.flatMap(([name, pool = []]) => (name.startsWith(prefix) ? pool : []))) socket.destroy();
  }

  #tlsOptions({ endpoint: { host } }: Node): tls.ConnectionOptions {
    const name = this.#serverName ?? host;
    const servername = net.isIP(name) ? "" : name.replace(/\.$/, ""); // the handshake allows no address or final dot
    return { servername, secureContext: this.credentials.context, rejectUnauthorized: true };
  }
}

/** The last grant or renewal that arrived on each connection. */
const lastGrants = new WeakMap<Socket, string>();

/** One request and its response. Its promises reject with a Failure. The caller must close it. */
export class Exchange {
  readonly response: Promise<http.IncomingMessage>;
  readonly #request: http.ClientRequest;
  #timer: NodeJS.Timeout | undefined;
  #aborted: Failure | undefined;
  sent = false;

  constructor(request: http.ClientRequest, body: string | undefined) {
    this.#request = request;
    this.response = new Promise((resolve, reject) => {
      request.on("response", resolve).on("error", (error) => reject(this.failure(error)));
    });
    const send = () => {
      this.sent = true;
      request.end(body);
    };
    if (request.reusedSocket) send();
    else request.on("socket", (socket) => socket.once("encrypted" in socket ? "secureConnect" : "connect", send));
  }

  /** Replaces the time limit. Without an argument, it removes the limit. */
  limit(time?: number): void {
    clearTimeout(this.#timer);
    if (time !== undefined) this.#timer = setTimeout(() => this.abort(TIMED_OUT), time);
  }

  abort(why: string): void {
    this.#aborted ??= new Failure(why, { maybeApplied: this.sent });
    this.#request.destroy(this.#aborted);
  }

  /** Reads the whole body. */
  read(response: http.IncomingMessage): Promise<string> {
    const { socket } = response;
    return new Promise((resolve, reject) => {
      let text = "";
      response.setEncoding("utf8").on("error", (error) => reject(this.failure(error)));
      response.on("data", (chunk: string) => {
        text += chunk;
        if (text.length > MAX_BODY) this.abort("the response is too large");
      });
      response.on("end", () => {
        // Two grants or renewals differ at least in their expiry, so an equal one is a copy of the earlier response.
        if (text === lastGrants.get(socket)) {
          socket.destroy();
          return reject(new Failure("the response is a duplicate", { fault: "connection" }));
        }
        if (text.startsWith('{"status":"ACQUIRED"')) lastGrants.set(socket, text);
        resolve(text);
      });
    });
  }

  failure(error: unknown): Failure {
    if (this.#aborted) return this.#aborted;
    const message = messageOf(error);
    const hint = HINTS.find(([pattern]) => pattern.test(message))?.[1];
    const fault = this.#request.reusedSocket ? "connection" : "node";
    return new Failure(hint ?? message.trim(), { maybeApplied: this.sent && !hint, fault });
  }

  /** Closes the connection, so that no later request uses it. */
  discard(): void {
    this.#request.socket?.destroy();
  }

  /** Ends the exchange. After a complete response, its connection stays open for the next request. */
  close(): void {
    this.limit();
    this.#request.destroy();
  }
}
