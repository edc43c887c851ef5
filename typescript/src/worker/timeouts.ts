// The timeouts and pauses of all requests, in milliseconds. See "Lease contract" in docs/concepts/guarantees.md.
// A value that depends on another is written as a formula, and a plain number is independent of the others.

import { COARSE_RESOLUTION } from "../clock.js";
import { leaseDuration } from "../lease.js";

// Base values. The Python client has the same ones.

/** The time limit of a call, apart from its wait. */
export const CALL_TIME = 10_000;
/** How long a response may take before the next try goes to another node. The earlier try stays open. */
export const SWITCH_TIME = 2000;
/** How long the cluster keeps the queue position of a disconnected waiter. */
const POSITION_LIFETIME = 5000;
/** When a node sends the first heartbeat of a wait, and the time between the later ones. */
export const FIRST_HEARTBEAT_AFTER = 250;
export const HEARTBEAT_INTERVAL = 1000;
/** The time between the comments that a node sends on an idle watch. */
const WATCH_KEEPALIVE_INTERVAL = 15_000;
/** The shortest wait that is sent. Without any wait, a refusal would end the attempt and its queue position. */
export const SHORT_WAIT = 50;

// Calls.

/** The switch time shrinks to this for a short TTL, or if a call has little time left. */
export const MIN_SWITCH_TIME = 100;
/** The switch time grows to this at a busy node, which leaves a call the time for one more try. */
export const MAX_SWITCH_TIME = CALL_TIME - SWITCH_TIME;
/** How long a try stays open for a late response, apart from its wait. */
export const MAX_TRY_TIME = 15_000;
/** How long a slow response outweighs faster ones, and how long it counts if no other follows. */
export const PEAK_TIME = 5000;
export const LATENCY_LIFETIME = 30_000;
/** The pauses between failed tries. */
export const FIRST_PAUSE = 25;
export const MAX_PAUSE = 1000;
/** The longest pause that a Retry-After header can add, so that the call has time to try again. */
export const MAX_RETRY_AFTER = CALL_TIME / 2;
/** A first endpoint without a response is pinged after this time, and the other endpoints after twice this time. */
export const SCOUT_DELAY = 250;

// Renewals.

export function renewalInterval(ttl: number): number {
  if (COARSE_RESOLUTION === 0) return ttl / 3;
  return Math.min(ttl / 3, leaseDuration(ttl) / 2); // a short lease would otherwise end before its renewal
}

export const renewalSwitchTime = (ttl: number): number => Math.min(Math.max(ttl / 15, MIN_SWITCH_TIME), SWITCH_TIME);
/** Renewals start up to this much early, so that many of them share a message. */
export const MAX_ADVANCE = 100;
/** Timers stop during a suspension, so the clocks are compared this often. */
export const SUSPENSION_CHECK_INTERVAL = 1000;

// Waiters.

/** A waiter leaves a node after this time without a sign of life. The rest is for the short wait that repeats it. */
export const MAX_SILENCE = POSITION_LIFETIME - SWITCH_TIME - 2 * SHORT_WAIT;
/** How late a sign of life may be. */
export const WAITER_SWITCH_TIME = MAX_SILENCE - HEARTBEAT_INTERVAL;
/** Probes replace the heartbeats of a node that sends none. */
export const PROBE_INTERVAL = HEARTBEAT_INTERVAL;
/** The first heartbeat has time to arrive, and then saves the probes. A shorter wait needs no sign of life. */
export const FIRST_PROBE_AFTER = 2 * FIRST_HEARTBEAT_AFTER;
/** The pause of a waiter without a connection of its own. It leaves a switch time for the next sign of life. */
export const POLL_INTERVAL = MAX_SILENCE - SWITCH_TIME;
/** A heartbeat that arrives this long before the result was not buffered. */
export const HEARTBEAT_LEAD = 100;
/** How long a waiter expects no heartbeats from an endpoint that has led to a proxy that withholds them. */
export const HEARTBEAT_DISTRUST_TIME = 60_000;
/** A longer wait is sent as several requests, so that proxies do not time out and a dead waiter leaves the queue. */
export const MAX_WAIT_PER_REQUEST = 20_000;
/** How long after the end of a wait the response may arrive. */
export const RESPONSE_TIME = 500;
/** The time that even the shortest wait has: one round trip to connect, and one for its response. */
export const MIN_ACQUIRE_TIME = 2 * RESPONSE_TIME;
/** If the last response is late, a refusal from this long before the end of the wait is the result. */
export const MAX_REFUSAL_AGE = 2000;
/** The longest pause between the polls of `waitUntilFree`. */
export const MAX_FREE_POLL_PAUSE = 500;

// Cleanup.

/** How long a caller waits for a release or an undo. */
export const RELEASE_PATIENCE = 5000;
export const UNDO_PATIENCE = 1000;
/** How long either continues in the background. */
export const MAX_RELEASE_TIME = 60_000;
export const MAX_UNDO_TIME = 600_000;

// Warnings.

/** A client without any response warns after this time. It lets a call reach the node after a silent one. */
export const FIRST_CONTACT_TIME = SWITCH_TIME + 250;
/** How often a client looks for waits behind its own locks, and the shortest time between two warnings about them. */
export const STALL_CHECK_INTERVAL = 1000;
export const STALL_WARNING_INTERVAL = 60_000;

// Connections and credentials.

/** A watch has failed if it is silent for this long, which allows for a comment that is 5 s late. */
export const MAX_WATCH_SILENCE = WATCH_KEEPALIVE_INTERVAL + 5000;
/** Nodes close a connection after it has been idle for two minutes, and many proxies after one. */
export const IDLE_TIME = 50_000;
/** After a first burst, one rejected or leaderless connection to an address is replaced in this time. */
export const REDIAL_INTERVAL = 5000;
/** The pause after a stream has failed, if that was probably no accident: an HTTP/1.1 proxy rejects every stream. */
export const STREAM_REJECTION_PAUSE = 5000;
/** That pause doubles up to this while no stream can be established. */
export const MAX_STREAM_PAUSE = 600_000;
/** How long requests wait for a lookup or for credential files. The program can occupy the thread pool of both. */
export const LOOKUP_PATIENCE = 1000;
export const RELOAD_PATIENCE = 50;
