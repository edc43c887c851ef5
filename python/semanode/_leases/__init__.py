"""Acquires, renews and releases grants through a `Backend`. It does not depend on the code that holds them.

A `Lease` (_lease.py) covers the life of one lock, and runs on the I/O thread:

1. Acquire. The client's `Session` (_session.py) runs an `Acquire` (_acquire.py). That waits for its turn in the local
   queue (_queue.py), and then in the cluster's queue (_cluster_wait.py). The result is a `Grant`.
2. Renew. An alarm calls `Lease._renew_or_expire`, which has its `Renewer` (_renewer.py) call `Backend.renew` every
   third of the TTL. Each success extends the lease. If the lease ends first, the same alarm reports the loss.
3. Release. `Lease.release` stops the alarm and calls `Backend.release`.

A blocking caller first tries to acquire and release on its own thread, through the `FastPath`. It never renews there:
the I/O thread takes over every such lock that is still held after a moment.

A pool (_pool.py) replaces step 1. It renews only its queue lock, and the member then has an ordinary lease.
"""
