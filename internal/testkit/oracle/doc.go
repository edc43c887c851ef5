// Package oracle checks that a lock service met its guarantees, based on what its clients
// observed.
//
// A [Recorder] records the start, end and result of every client call, and the periods in which
// clients believed that they held a lock. A [Journal] is the committed log from the nodes' disks.
// Checks that need a journal are skipped without one, and the report lists them. [Check] runs all
// checks on a [History] and returns a [Report].
//
// The package uses no cluster or network, and the same history always produces the same report. It
// is designed for histories with many faults, in which calls without a response are normal and
// never count as violations.
//
// # Checks
//
// The API calls a check a verdict. Reports use these names:
//
//	enough                    enough calls succeeded for the run to be conclusive
//	genuine                   every lock in a response was requested earlier by that owner
//	tokens rise               tokens are unique and increase, across all names
//	exclusion                 concurrent holders never exceed their smallest permit limit
//	nothing lost              an acknowledged lock lasts until it is released or can expire
//	told in time              a client learns of a lost lock by its deadline, and before the
//	                          next holder acquires it
//	first come, first served  waiters are served in FIFO order, even if permits are free
//	linearizable              one order of all calls on a semaphore explains all responses
//	by the log                no lock, finished or not, lasts too long or expires early; no
//	                          waiter disappears; no successful release returns "not held"; no
//	                          request is admitted beyond a quota or an operator's limit; clock
//	                          tokens follow the clock
//	slots unique              holders have one slot per permit, below their limit, none shared
//	cutoffs                   renewals end at a revocation or the maximum hold time, and no sooner;
//	                          the holder is signaled in time
//	rejected holds nothing    an acquire that returns a definite result without a lock has none
//	                          then or later, on any protocol
//
// A history does not show whether the cluster was available. [Serves] checks that separately, using
// the health of the nodes. With [Limits.Timing], four more checks apply; see [Timely]:
//
//	expires in time           a dead holder's lock becomes available within the documented bound
//	responds in time          a single call completes within the documented time
//	renewed in time           a client that can reach a working leader keeps its locks
//	grant delivered           a waiter that can reach a working leader receives its grant in time
//
// If the history has HTTP requests, their responses are compared with the journal; see [HTTP]:
//
//	rejection is final        an attempt that got 409, or only 429, 501 or 503, holds no lock then
//	                          or later
//	not blocked by itself     a repeated attempt is never rejected because of its own lock
//	attempt finished          410 means that the attempt's lock was released, has expired or is past
//	                          its cutoff
//	retry renews              the TTL of a text attempt counts from each request that got 200
//	release is truthful       a release gets 200 only if it released the lock
//	responds without a leader a wait with an attempt does not hang at a node without a leader
//	expected status           no valid request gets a status such as 400 or 500
//
// If the history has calls that set or clear a limit, one more check applies:
//
//	operator limits           each change takes effect once, and reads and refusals report the
//	                          current limit
//
// If the order of two events is unknown, the checks assume the order that favors the service. A
// Recorder numbers all events, so their order is known. Without numbers, events with the same time,
// which are common in virtual time, may have happened in either order. If one call ends at the time
// another starts, the calls then count as concurrent, but two such periods of holding a lock do not
// count as overlapping.
//
// # Model
//
// The state of a semaphore is its set of holds and the highest token granted so far. A request fits
// if its weight plus the weights of all holders is within the smallest of their permit limits. An
// exclusive lock fits only if there is no holder. Each call takes effect at one instant between its
// start and its end:
//
//	response                            precondition                 effect
//	acquire, wait: ACQUIRED T           fits, T > highest            adds T, highest = T
//	acquire: OWNED_BY_SOMEONE_ELSE T    T is held (1)
//	acquire: RELEASED_IN_THE_MEAN_TIME  fits
//	acquire: FORCED_RELEASED T          T is held, can expire        removes T
//	touch T: done                       T is held
//	touch T: not held                   T is not held, or finished
//	release T: done                     none                         removes or finishes T (2)
//	release T: not held                 T is not held (3)
//	get: T                              T is held
//	get: not found                      no holder
//	stale get: T                        highest >= T
//	forced release T: done              none                         removes T (2)
//	forced release T: not held          T is not held
//	forced release T: not found         no holder
//	touch T: cut off                    T is held
//	revoke T: done                      highest >= T
//	revoke T: not held, not found       as for a touch and a get
//	end of T, seen by no client         T may end                    removes T
//
// Notes:
//
//  1. With [Limits.SpuriousRefusals], the precondition is highest >= T.
//  2. The call may be a retry whose first try had the effect.
//  3. By the contract, another client then holds the semaphore. The model does not check this,
//     because that holder's acquire may have an unknown outcome and never have been observed.
//
// A lock can expire from its deadline on. The deadline is the start of its acquire or of its last
// successful renewal, plus its TTL, minus [sema.DriftMargin]. If the last deadline of its lock
// handle is later, that applies instead. A lock may end once it can expire, once a release of it has
// started, or once its client has stopped using the handle. If the client never learned of the
// grant, the service may revoke it at any time. A release or revocation does not count if it
// definitely failed, or if it had its response before the lock was requested.
//
// A release without a token applies to the locks that its client requested on that name before the
// call returned, even if its outcome is unknown: the client turns it into requests for specific
// tokens and attempts, which cannot end a later lock. The history does not show which of these locks
// it chose, so each of them may end, and the response implies nothing about any of them.
//
// A lock that is released before its minimum hold time has passed is finished. It cannot be
// renewed, and it keeps its permits until the start of its acquire plus that time, minus
// [sema.DriftMargin]. Only a forced release ends it sooner.
//
// A call with no response or an unknown outcome may take effect at any time after it starts. Each
// acquire has a unique owner, so a lock with that owner in the journal or in another response was
// granted to that acquire. An acquire whose lock was never observed is ignored. A call that
// returned a response has no effect after its end: if its owner had a lock that the response does
// not show, that lock had already ended. One log entry may hand a semaphore from one holder to the
// next. A response may still report it as free in between, because clients cannot observe the
// difference.
//
// A call on a multi-lock counts as one call on each of its names, with the same token and times. A
// rejection counts only for the name that it reports, and reservations are not holders. A revocation
// does not change when a lock may end. Clients cannot observe reservations exactly, so [ByTheLog]
// checks them in the replayed state after each entry. It checks operators' limits in the same way. The
// model ignores those, because they can only prevent a grant. From feature level 8, a multi-lock with a
// paused name must wait for that name without reservations, so [FIFO] does not apply to its first name.
//
// # Algorithm
//
// Tokens increase, so the order of a semaphore's grants is known. What remains is to find when each
// lock was granted and when it ended. All other calls leave the state unchanged. Such a call's
// response is correct if and only if, at some instant during the call, the lock that it reports
// existed or the lock that it denies did not.
//
// The response "T is held" implies that T was granted before the call ended, and ended after the
// call started. These responses and the rest of the model give every grant and every end an
// earliest and a latest position in the order of all events, and no grant can be later than the
// next one. The releases that apply to a lock follow from the history alone, whatever that order is.
// If any of these ranges is empty, the history is not linearizable.
//
// All remaining constraints require that some lock is absent: the responses "the request fits" and
// "T is not held", and every grant, which must fit. The algorithm therefore places each grant as
// late as possible and each end as early as possible, or immediately after the grant if that is
// later. A lock that is held at some instant in this order is held at that instant in every order
// that the bounds allow. So a grant or response that does not fit in this order fits in none.
//
// The result is exact and needs no search. The running time grows with the number of calls and the
// number of concurrent holders. The tests compare the algorithm with Porcupine
// (github.com/anishathalye/porcupine), which searches with the same model and is too slow for more
// than a few calls. Porcupine also draws the histories that are not linearizable; see
// [Limits.Drawings]. For a drawing, it searches for the longest sequence of calls that it can
// order. That search has a step limit and does not affect the result.
package oracle
