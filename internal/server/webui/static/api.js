// @ts-check
// Client for the HTTP API of the server that delivered the UI.

import { secretFound } from './secret.js';

/**
 * @typedef {{name: string, permits?: number, weight?: number, shared?: boolean}} Part
 * @typedef {{reason: 'maximum' | 'revoked', at: string, renewableFor: string}} Cutoff
 * @typedef {{owner: string, holderToken: string, timeout: string, expiresAt?: string, createdAt: string, slots?: number[],
 *   permits?: number, weight?: number, shared?: boolean, finished?: boolean, expired?: boolean, also?: Part[],
 *   cutoff?: Cutoff, updatedAt?: string, checkedAt?: number}} Holder checkedAt is when the UI last learned whether it expired
 * @typedef {{position: number, owner: string, since: string, names?: number, permits?: number, weight?: number,
 *   shared?: boolean, also?: Part[]}} Waiter
 * @typedef {{owner: string, since: string, waitingFor: string, weight?: number, shared?: boolean}} Reservation
 * @typedef {{permits: number, owner: string, since: string}} Limit
 * @typedef {Limit & {name: string}} NamedLimit
 * @typedef {{name: string, holders: Holder[], holding: number, line?: Waiter[], waiting: number,
 *   permitsInUse?: number, permitLimit?: number, limit?: Limit, reservations?: Reservation[], reserved?: number,
 *   unknown?: boolean}} Semaphore unknown marks the UI's placeholder for a name that no response describes
 * @typedef {{name: string, owner: string, holderToken: string, forced?: boolean, at: string}} Ended
 * @typedef {{restart?: boolean, semaphores?: Semaphore[], ended?: Ended[], synced?: boolean}} Change
 * @typedef {{semaphores: Semaphore[], next?: string}} Page
 * @typedef {{stateBytes: number, stateLimitBytes: number, diskFreeBytes: number, diskNeededBytes: number}} Room
 * @typedef {{id: string, grpcAddr: string, leader: boolean, state: string, term: number, commitIndex: number,
 *   appliedIndex: number, error?: string, room?: Room}} Node
 * @typedef {{nodes: Node[], warnings?: string[]}} Status
 * @typedef {{parts: Part[], token: string, owner: string, identity?: string, waited?: string, grantedAt: string,
 *   duration: string, end: string, blockedUntil?: string}} HistoryRecord
 * @typedef {{name: string, prefix?: boolean, locks: number, expired: number, waited: string, held: string,
 *   failedWaits?: number, waiting?: number}} Usage
 * @typedef {Usage & {from: string, to: string, firstToken: string, lastToken: string, owners: string[],
 *   moreOwners?: boolean}} Summary
 * @typedef {{from?: string, to: string, reason: string, recordedBy?: string}} Gap
 * @typedef {{node: string, gaps: Gap[], rules: string[]}} Coverage
 * @typedef {{records: HistoryRecord[], summaries: Summary[], coverage: Coverage, next?: string}} HistoryPage
 * @typedef {{names: Usage[], approximate?: boolean, coverage: Coverage}} Ranking
 * @typedef {{since: string, waiters: {owner: string, holds: string[], waitingFor: string}[]}} Deadlock
 */

/**
 * An error response. The code is UNREACHABLE if there was no response, is LATE if there is none yet, and starts with
 * PROXY_ if a proxy sent it.
 */
export class Refusal extends Error {
  /** @param {string} code @param {string} message */
  constructor(code, message) {
    super(message);
    this.code = code;
  }

  /** Converts any error of a request. @param {unknown} error */
  static from(error) {
    return error instanceof Refusal ? error : new Refusal('', String(error));
  }

  /** Whether the server or the leader was unavailable, whatever the request. */
  get isOutage() {
    return ['UNREACHABLE', 'LATE', 'NOT_LEADER'].includes(this.code);
  }
}

const answerTime = 12_000; // the server retries for 10 s, and then responds with the cause

/** Replaces a name that the user may not read. */
export const hiddenName = '(hidden)';

/** Whether "semanode ui" serves this page, rather than a node. It is set before the first request. */
export let throughCommand = false;
secretFound.then((secret) => {
  throughCommand = secret !== '';
});

/**
 * @param {string} path
 * @param {Record<string, string>} params
 * @param {RequestInit} options
 */
async function send(path, params, options) {
  const secret = await secretFound;
  const query = new URLSearchParams(Object.entries(params).filter(([, value]) => value !== '')).toString();
  const headers = new Headers(options.headers);
  headers.set('Sema-UI', '1'); // proves a same-origin request when a proxy has replaced the Host header
  if (secret) {
    headers.set('Sema-Secret', secret);
  }
  let response;
  try {
    // Following a redirect to a login page on another origin would fail in the same way as a dead node.
    response = await fetch(query ? `${path}?${query}` : path, { cache: 'no-store', redirect: 'manual', ...options, headers });
  } catch (error) {
    throw new Refusal('UNREACHABLE', error instanceof Error ? error.message : String(error));
  }
  if (response.ok) {
    return response;
  }
  const body = await response.json().catch(() => null);
  if (body?.error?.code && body.error.message) {
    throw new Refusal(body.error.code, body.error.message);
  }
  throw proxyRefusal(response);
}

/** Describes an error response that is not in the API's format. @param {Response} response */
function proxyRefusal({ type, status }) {
  const signIn = 'Your login may have expired. Reload this page to sign in.';
  if (type === 'opaqueredirect') {
    return new Refusal('PROXY_LOGIN', `A proxy redirected the request. ${signIn}`);
  }
  if (status === 401 || status === 403) {
    return new Refusal('PROXY_LOGIN', `A proxy rejected the request with status ${status}. ${signIn}`);
  }
  return new Refusal('PROXY_ERROR', `A proxy responded with status ${status}. Check that it can reach the nodes.`);
}

/** Delays a read while the tab is hidden, so that a forgotten tab sends no requests. */
export async function untilVisible() {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
  }
}

/** @param {string} path @param {Record<string, string>} params @param {AbortSignal} [signal] */
export async function get(path, params = {}, signal) {
  await untilVisible();
  const late = AbortSignal.timeout(answerTime);
  const response = await send(path, params, { signal: signal ? AbortSignal.any([signal, late]) : late });
  return { body: await response.json(), date: response.headers.get('Date') };
}

/** @param {string} path @param {object} body */
export async function post(path, body) {
  const headers = { 'Content-Type': 'application/json' };
  const response = await send(path, {}, { method: 'POST', body: JSON.stringify(body), headers, signal: AbortSignal.timeout(answerTime) });
  return response.json();
}

/**
 * Yields the events of a watch. EventSource is unsuitable, because it cannot send the secret.
 * @param {string} prefix @param {AbortSignal} signal
 * @returns {AsyncGenerator<Change>}
 */
export async function* watch(prefix, signal) {
  await untilVisible();
  const response = await send('v1/watch', { prefix }, { signal });
  if (!response.body) {
    return;
  }
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value } = await reader.read();
    if (done) {
      return;
    }
    const lines = (rest + value).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      if (line.startsWith('data:')) {
        const change = JSON.parse(line.slice('data:'.length));
        if (change.error) {
          throw new Refusal(change.error.code, change.error.message);
        }
        yield change;
      }
    }
  }
}
