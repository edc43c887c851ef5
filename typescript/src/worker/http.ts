import http from "node:http";
import https from "node:https";
import net, { type Socket } from "node:net";
import tls from "node:tls";
import type { Settings } from "../settings.js";
import { checkHost, hostOf } from "../tls.js";
import { Credentials } from "./credentials.js";
import { Exchange } from "./exchange.js";
import type { Node } from "./nodes.js";
import { IDLE_TIME } from "./timeouts.js";

const AGENT_OPTIONS = { keepAlive: true, timeout: IDLE_TIME };

export interface HttpRequest {
  method: "GET" | "POST";
  target: string;
  body?: string | undefined;
  under?: string | undefined;
  untilQueued?: boolean | undefined;
  heartbeats?: boolean;
  isRelease?: boolean;
}

/** The connections to the nodes of one cluster. */
export class Transport {
  readonly credentials: Credentials;
  readonly #serverName: string | undefined;
  /** Replaces the default check of a certificate's names if there is an explicit CA or server name. */
  readonly #identityCheck: Pick<tls.ConnectionOptions, "checkServerIdentity"> = {};

  constructor(settings: Settings) {
    this.credentials = new Credentials(settings);
    this.#serverName = settings.serverName && hostOf(settings.serverName);
    if (settings.ca || this.#serverName) {
      const check = settings.ca ? checkHost : tls.checkServerIdentity;
      this.#identityCheck.checkServerIdentity = (host, cert) => check(this.#serverName ?? hostOf(host), cert);
    }
  }

  open(node: Node, request: HttpRequest): Exchange {
    const { port, path } = node.endpoint;
    const headers: http.OutgoingHttpHeaders = { host: node.authority, ...this.headers() };
    if (request.under) headers["sema-under"] = request.under;
    if (request.untilQueued) headers["sema-wait-until"] = "queued";
    if (request.heartbeats) headers["sema-heartbeat"] = "1";
    if (request.body) headers["content-type"] = "application/json";
    const options = { host: node.address, port, method: request.method, path: path + request.target, headers };
    const agent = node.pool.take(request.isRelease) ?? this.#createAgent(node);
    const started = node.endpoint.tls
      ? https.request({ ...options, ...this.#tlsOptions(node), agent })
      : http.request({ ...options, agent });
    return new Exchange(started, request.body, (health) => node.pool.put(agent, health));
  }

  /** Returns the headers that every request has. */
  headers(): Record<string, string> {
    const headers: Record<string, string> = { "user-agent": "semanode-node" };
    const { token } = this.credentials;
    if (token) headers.authorization = `Bearer ${token}`;
    return headers;
  }

  connectHttp2(node: Node): Socket {
    const options = { host: node.address, port: node.endpoint.port };
    if (!node.endpoint.tls) return net.connect(options);
    return tls.connect({ ...options, ...this.#tlsOptions(node), ...this.#identityCheck, ALPNProtocols: ["h2"] });
  }

  #createAgent(node: Node): http.Agent {
    if (!node.endpoint.tls) return new http.Agent(AGENT_OPTIONS);
    // A resumed TLS session would keep the identity of a certificate that has been replaced.
    return new https.Agent({ ...AGENT_OPTIONS, ...this.#identityCheck, maxCachedSessions: 0 });
  }

  #tlsOptions({ endpoint: { host } }: Node): tls.ConnectionOptions {
    const name = this.#serverName ?? host;
    const servername = net.isIP(name) ? "" : name.replace(/\.$/, ""); // the handshake allows no address or final dot
    return { servername, secureContext: this.credentials.context, rejectUnauthorized: true };
  }
}
