"""The timeouts and intervals of the client, in seconds. See "Lease contract" in docs/guarantees.md."""

# Calls. A try without a response stays open while the next one goes to another node.
CALL_TIME = 10.0  # how long a call is retried by default
MIN_SWITCH_TIME, SWITCH_TIME = 0.1, 2.0  # from one try to the next, but at most half of the call's remaining time
BUSY_SWITCH_TIME = 8.0  # the most for a node that has been slow; it never applies to renewals and waits
PEAK_TIME, LATENCY_LIFETIME = 5.0, 30.0  # a slow response outweighs faster ones; it counts if no other follows
MAX_TRY_TIME = 15.0  # how long a try stays open after its response is due
FIRST_PAUSE, MAX_PAUSE, MAX_RETRY_AFTER = 0.025, 1.0, 5.0  # after a failed try

# The choice of a node, and batches.
FIRST_PING_AFTER, PING_HEAD_START = 0.1, 0.15  # a new client without a response pings its node, and then the others
HINT_PAUSE = 10.0  # how long leader hints to a node are ignored after one was checked, or the node has failed
MIN_BATCH_PAUSE, MAX_BATCH_PAUSE = 10.0, 600.0  # how long a node gets no batches after it has rejected one
BURST_TIME = 1.0  # how long after a large batch further concurrent calls are expected

# Waiters. The cluster keeps the position of a disconnected waiter for 5 s, so it leaves a silent node within 3 s.
FIRST_PROBE_AFTER, PROBE_INTERVAL = 0.5, 1.0
WAITER_SWITCH_TIME = 1.9  # how long a response or a sign of life may be overdue
MAX_SILENCE = PROBE_INTERVAL + WAITER_SWITCH_TIME
POLL_INTERVAL = PROBE_INTERVAL  # between the requests of a waiter without a connection
NESTED_POLL_INTERVAL = 0.5  # the leader omits a nested waiter from deadlocks after a second without a request
SHORT_WAIT = 0.05  # the shortest wait that is sent; without one, a refusal would end the attempt and its position
MAX_WAIT_PER_REQUEST = 20.0  # so that proxies do not time out and a dead waiter leaves the queue
RESPONSE_TIME = 0.5  # how long after the end of a wait the response may arrive
MIN_TIME_LIMIT = 1.0  # the time that even the shortest wait has for connecting and for its response
STALL_TIME = 1.0  # a local queue is stalled if none of the waiters that have joined has left it for this long
CHECK_INTERVAL, CHECK_TIME = 1.0, 1.0  # of the checks for deadlocks

# Pools. The Go client uses the same values.
POOL_POLL_INTERVAL = 0.25  # the pause after all members were found busy
QUEUE_TTL, QUEUE_RENEWAL_INTERVAL = 10.0, 1.0  # of the queue lock
QUEUE_GRACE = 2.0  # how long a single try waits for callers that pass through the queue

# Cleanup. A caller waits for the "patience", and the work then continues in the background.
RELEASE_PATIENCE, MAX_RELEASE_TIME = 5.0, 60.0
LAPSED_PATIENCE, OUTAGE_PATIENCE = 1.0, 0.25  # for a lapsed lease, and for one whose renewal has also failed
UNDO_PATIENCE, MAX_UNDO_TIME = 1.0, 600.0
EXIT_PATIENCE = 2.0  # how long an exiting process waits for cleanup
IDLE_PATIENCE = 5.0  # how long uWSGI's master process waits for the I/O thread to become idle after a call

# Tries on the caller's thread.
DIRECT_TRY_TIME = 0.25  # includes connecting; even the shortest wait then has time left to fail over
DIRECT_PAUSE = 1.0  # how long all calls use the I/O thread after a failure
UNSUPPORTED_PAUSE = 60.0  # the same after a response whose framing only that thread reads
BUSY_TIME = 1.0  # the same for the acquires of one name after a refusal
ROUTE_LIFETIME = 30.0  # then the connections are closed, and the I/O thread checks the node's address again
MAX_DIRECT_TIME = 0.5  # the I/O thread takes over a lock after this time, or after a tenth of its TTL
SWEEP_INTERVAL = 0.1  # how late it may do so
MIN_DIRECT_TTL = 10 * SWEEP_INTERVAL  # the renewal of a shorter TTL cannot be deferred

# Warnings.
FIRST_CONTACT_TIME = 2.0  # a client warns if no node has responded this long after its first request
FIRST_SILENCE_TIME = 0.9  # a request of such a client then counts as failed; a wait has been probed by that time
SUSPICIOUS_TTLS = 3  # a lock that is held for this many TTLs is checked for a leak, and for waits of the same client
WARNING_INTERVAL = 60.0  # between two such warnings of one kind and one client
MAX_LEAK_SEARCH_INTERVAL = 600.0  # the interval between the searches for one lock doubles up to this
LEAK_SEARCH_CPU_SHARE = 0.005  # a pause after each search keeps those of a process to this share of one CPU
LEAK_SEARCH_PATIENCE = 60.0  # how long a search that has not ended keeps others from starting

# Connections and credentials.
MAX_IDLE_TIME = 60.0  # nodes and most proxies keep an idle connection longer
STREAM_SILENCE = 40.0  # a watch has failed if it is silent for this long; nodes send a comment every 15 s
LOOKUP_PATIENCE = 1.0  # how long a request waits for the first lookup of a name before it tries the other endpoints
MAX_ADDRESS_AGE, MAX_ADDRESS_AGE_AFTER_FAILURE = 60.0, 1.0
TOKEN_FILE_GRACE = 10.0  # how long the last token is used while its file is missing or incomplete
TOKEN_FUNCTION_PATIENCE = 0.02  # how long an urgent request waits for the token function before it uses the last token


def lease_duration(ttl: float) -> float:
    """Return how long a holder may rely on a lock: the TTL less a margin for clock drift and scheduling delays."""
    return ttl - (ttl / 100 + 0.01)


def renewal_switch_time(ttl: float) -> float:
    """Return the longest time from one try of a renewal to the next."""
    return min(max(ttl / 15, MIN_SWITCH_TIME), SWITCH_TIME)
