// Reports why a client has never had a response. Its calls may keep trying, so wrong settings would look like a hang.

import { monotonic } from "../clock.js";
import { messageOf } from "../errors.js";
import { CANCELED, Failure, TIMED_OUT } from "./failure.js";
import type { Node, Nodes } from "./nodes.js";
import { FIRST_CONTACT_TIME, SCOUT_DELAY } from "./timeouts.js";

const SILENT = "no response yet: check endpoints (SEMANODE_ENDPOINTS), any firewall, and that the node is running";
const UNRESOLVED = "cannot resolve the host name: check endpoints (SEMANODE_ENDPOINTS) and DNS";

/** A TLS port rejects plain HTTP with this text, before the node has seen the request. */
const TLS_REQUIRED = /port requires TLS/;

/** The explanations of failures. The first match applies. */
const CAUSES: [RegExp, string][] = [
  [
    /^connection refused/,
    'connection refused: check endpoints (SEMANODE_ENDPOINTS), or start a local cluster with "semanode dev"',
  ],
  [TLS_REQUIRED, "the node requires TLS: set ca (SEMANODE_TLS_CA), or use https:// in endpoints"],
  [/does not use TLS/, "the node does not use TLS: unset ca (SEMANODE_TLS_CA), and do not use https:// in endpoints"],
  [
    /unknown CA|certificate signature failure/,
    "the node's TLS certificate is from an unknown CA: check ca (SEMANODE_TLS_CA)",
  ],
  [
    /requires a client certificate/,
    "the node requires a TLS client certificate: set cert and key (SEMANODE_TLS_CERT, SEMANODE_TLS_KEY)",
  ],
  [
    /alert (unknown ca|bad certificate|certificate expired|decrypt error)/,
    "the node rejects the TLS client certificate: check cert and key (SEMANODE_TLS_CERT, SEMANODE_TLS_KEY)",
  ],
  [
    /does not match certificate/,
    "the node's TLS certificate is for another name: check endpoints and serverName (SEMANODE_TLS_SERVER_NAME)",
  ],
];

/** Follows the tries of a session until the first response, and warns once if that takes too long. */
export class FirstContact {
  readonly #nodes: Nodes;
  readonly #warn: (text: string) => void;
  readonly #causes = new Map<Node, string>();
  #openTries = 0;
  #timer: NodeJS.Timeout | undefined;
  /** A node has responded, or the warning has been emitted. */
  #settled = false;

  constructor(nodes: Nodes, warn: (text: string) => void) {
    this.#nodes = nodes;
    this.#warn = warn;
  }

  noteCall(): void {
    if (this.#settled || this.#timer) return;
    this.#timer = setTimeout(() => this.#report(), FIRST_CONTACT_TIME).unref();
  }

  /** Records the start of a try. `noteResponse` or `noteError` must follow. */
  noteTry(): void {
    if (!this.#settled) this.#openTries++;
  }

  noteResponse(): void {
    this.#settled = true;
  }

  /** Records the error of a try, which may also be a node's response. */
  noteError(node: Node, error: unknown, began: number): void {
    if (this.#settled) return;
    this.#openTries--;
    const message = messageOf(error);
    const fromNode = error instanceof Failure ? error.fromNode : !TLS_REQUIRED.test(message);
    if (fromNode) {
      this.noteResponse();
      return;
    }
    const abandoned = message === TIMED_OUT || message === CANCELED;
    if (!abandoned) {
      this.#causes.set(node, explain(message));
      return;
    }
    // A call that is canceled at once is no evidence against the node.
    const hadTime = monotonic() - began >= SCOUT_DELAY;
    if (hadTime && !this.#causes.has(node)) this.#causes.set(node, SILENT);
  }

  #report(): void {
    this.#timer = undefined;
    const unresolved = this.#nodes.unresolved().map((host) => `${host}: ${UNRESOLVED}`);
    const hasEvidence = this.#openTries > 0 || this.#causes.size > 0 || unresolved.length > 0;
    if (this.#settled || !hasEvidence) return;
    this.#settled = true;
    const resolved = this.#nodes.all().map((node) => `${node.name}: ${this.#causes.get(node) ?? SILENT}`);
    this.#warn(`no response from any node: ${[...resolved.sort(), ...unresolved].join("; ")}`);
  }
}

function explain(message: string): string {
  const known = CAUSES.find(([pattern]) => pattern.test(message));
  return known?.[1] ?? `${message}: check endpoints (SEMANODE_ENDPOINTS) and the TLS settings`;
}
