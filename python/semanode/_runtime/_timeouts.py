"""The timeouts and intervals of the client, in seconds. See "Lease contract" in docs/concepts/guarantees.md.

The first section has the base values. A value that depends on another is written as a formula, and a plain number
is independent of the others.
"""

# Base values. The TypeScript client has the same ones.

CALL_TIME = 10.0
"""How long a call is retried by default."""
SWITCH_TIME = 2.0
"""How long a response may take before the next try goes to another node. The earlier try stays open."""
POSITION_LIFETIME = 5.0
"""How long the cluster keeps the queue position of a disconnected waiter."""
HEARTBEAT_INTERVAL = 1.0
"""The time between the heartbeats that a node sends during a wait."""
FIRST_HEARTBEAT_AFTER = 0.25
"""The time from the request to the first of them."""
SHORT_WAIT = 0.05
"""The shortest wait that is sent. Without a wait, a refusal would end the attempt and its queue position."""

# Calls.

MIN_SWITCH_TIME = 0.1
"""The switch time shrinks to this for a short TTL, or if a call has little time left."""
MAX_SWITCH_TIME = CALL_TIME - SWITCH_TIME
"""The switch time grows to this at a busy node, which leaves a call the time for one more try."""
MAX_TRY_TIME = 15.0
"""How long a try stays open for a late response, apart from its wait."""
MAX_PAUSE = 1.0
"""The longest backoff after a failed try."""
MAX_RETRY_AFTER = CALL_TIME / 2
"""The longest pause that a Retry-After header can add, so that the call has time to try again."""

# The choice of a node.

FIRST_PING_AFTER = 0.1
"""A new client without a response pings its node after this time."""
PING_HEAD_START = 0.15
"""How much later it pings the other nodes."""
HINT_PAUSE = 10.0
"""How long leader hints to a node are ignored after one was checked, or after the node has failed."""

# Batches.

MIN_BATCH_PAUSE = 10.0
"""How long a node gets no batches after it has rejected one."""
MAX_BATCH_PAUSE = 600.0
"""That pause doubles up to this."""

# Waiters.

MAX_SILENCE = POSITION_LIFETIME - SWITCH_TIME - 2 * SHORT_WAIT
"""A waiter leaves a node after this time without a sign of life. The rest lets the repeat reach the leader."""
WAITER_SWITCH_TIME = MAX_SILENCE - HEARTBEAT_INTERVAL
"""How late a sign of life, or the response to a wait, may be."""
PROBE_INTERVAL = HEARTBEAT_INTERVAL
"""Probes replace the heartbeats of a node that sends none."""
FIRST_PROBE_AFTER = 2 * FIRST_HEARTBEAT_AFTER
"""A heartbeat arrives earlier, and saves the probe. A shorter wait needs no sign of life but its response."""
POLL_INTERVAL = HEARTBEAT_INTERVAL
"""The pause of a waiter that has no connection of its own. Each response is a sign of life."""
NESTED_POLL_INTERVAL = 0.5
"""The same for a nested waiter, which the leader omits from deadlocks after a second without a request."""
MAX_WAIT_PER_REQUEST = 20.0
"""A longer wait takes several requests, so that proxies do not time out and a dead waiter leaves the queue."""
RESPONSE_TIME = 0.5
"""How long after the end of a wait the response may arrive."""
MIN_TIME_LIMIT = 2 * RESPONSE_TIME
"""The time that even the shortest wait has: one round trip to connect, and one for its response."""
WAIT_IN_TRANSACTION = 50.0
"""The default wait in a Django transaction, which ends a deadlock with its rows or locks. Java has the same value."""
STALL_TIME = 1.0
"""A local queue is stalled if none of the waiters that have joined has left it for this long."""
CHECK_INTERVAL = 1.0
"""The time between two checks for deadlocks."""
CHECK_TIME = CHECK_INTERVAL
"""The time limit of a request of such a check. The next check replaces a slower one."""

# Pools. The Go client uses the same values.

POOL_POLL_INTERVAL = 0.25
"""The pause after all members were found busy."""
QUEUE_TTL = 10.0
"""The TTL of the queue lock."""
QUEUE_RENEWAL_INTERVAL = 1.0
"""The time between the renewals of the queue lock."""
QUEUE_GRACE = 2.0
"""How long a single try waits for callers that pass through the queue."""

# Elections. The Java client uses the same interval and patience.

CAMPAIGN_INTERVAL = 1.0
"""The least time between two requests of a candidate, in case its work returns or its request fails at once."""
CAMPAIGN_PROBATION = 15.0
"""Rejected credentials end a campaign only this soon after its start, and only before its first term."""
RESIGN_PATIENCE = 20.0
"""How long closing an election waits for the leader's work and release."""
SPREAD_INTERVAL = 1.0
"""The time between two rounds of a shard worker, and between its join and its first read of the group."""
SHARD_PATIENCE_TTLS = 3
"""How many TTLs a worker waits for a shard before it warns. After the holder's crash, it waits for one."""
RESTART_READ_TIME = SWITCH_TIME + 1
"""How long a read of the group may delay a worker's first join. That is enough to try a second node."""

# Cleanup. A caller waits for the "patience", and the work then continues in the background.

RELEASE_PATIENCE = 5.0
LAST_RENEWAL_TIME = RELEASE_PATIENCE - RESPONSE_TIME
"""The time limit of the renewal with which a lock is detached. It ends while its caller still waits."""
LAPSED_PATIENCE = 1.0
"""For the release of a lease that has lapsed."""
OUTAGE_PATIENCE = 0.25
"""For the release of a lapsed lease whose renewal has also failed."""
MAX_RELEASE_TIME = 60.0
UNDO_PATIENCE = 1.0
MAX_UNDO_TIME = 600.0
EXIT_PATIENCE = 2.0
"""How long an exiting process waits for cleanup."""
IDLE_PATIENCE = 5.0
"""How long uWSGI's master process waits for the I/O thread to become idle after a call."""

# Tries on the caller's thread.

DIRECT_TRY_TIME = MIN_TIME_LIMIT / 4
"""The time limit of such a try, including connecting. Even the shortest wait then has time left to fail over."""
DIRECT_PAUSE = 1.0
"""How long all calls use the I/O thread after a failure."""
UNSUPPORTED_PAUSE = 60.0
"""The same after a response whose framing only that thread reads."""
BUSY_TIME = 1.0
"""The same for the acquires of one name after a refusal."""
ROUTE_LIFETIME = 30.0
"""After this time the connections are closed, and the I/O thread checks the node's address again."""
MAX_DIRECT_TIME = 0.5
"""The I/O thread takes over a lock after this time, or after a tenth of its TTL."""
SWEEP_INTERVAL = 0.1
"""How late it may do so."""
MIN_DIRECT_TTL = 10 * SWEEP_INTERVAL
"""With a shorter TTL, that delay could exceed a tenth of the TTL."""

# Threads.

THREAD_RETRY = 0.25
"""The pause before the next try to start the spare thread."""
MEMORY_RETRY = 0.25
"""The pause before the next try to report a failure of the I/O thread."""

MIN_STALL = 0.5
"""The I/O thread counts as stalled if it runs this much later than it should."""
STALL_PAUSE = 0.25
"""How long `Lock.check` then leaves the GIL to that thread, if a renewal is due."""

# Warnings.

FIRST_CONTACT_TIME = SWITCH_TIME
"""A client warns if no node has responded this long after its first request, which is overdue by then."""
FIRST_SILENCE_TIME = 0.9
"""A request of such a client counts as failed after this time. A wait has had a sign of life by then."""
SUSPICIOUS_TTLS = 3
"""A lock that is held for this many TTLs is checked for a leak, and for waits of the same client."""
WARNING_INTERVAL = 60.0
"""The time between two such warnings of one kind and one client."""

# Connections and credentials.

STREAM_SILENCE = 40.0
"""A watch has failed if it is silent for this long. Nodes send a comment every 15 s."""
TOKEN_FUNCTION_PATIENCE = 0.02
"""How long an urgent request waits for the token function before it uses the last token."""


def lease_duration(ttl: float) -> float:
    """Return how long a holder may rely on a lock: the TTL less a margin for clock drift and scheduling delays."""
    return ttl - (ttl / 100 + 0.01)


def renewal_switch_time(ttl: float) -> float:
    """Return the longest time from one try of a renewal to the next."""
    return min(max(ttl / 15, MIN_SWITCH_TIME), SWITCH_TIME)
