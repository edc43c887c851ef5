// @ts-check
// Reports that the user may read only some names. No response states that, but a denial or a redacted name proves it.

import { hiddenName } from './api.js';
import { byID } from './dom.js';

/** @import { Deadlock, Refusal, Semaphore } from './api.js' */

/** The note stays when its evidence disappears, because the permissions are still the same. @param {boolean} proven */
function report(proven) {
  if (proven) {
    byID('restricted').hidden = false;
  }
}

/** @param {Semaphore[]} locks @param {Refusal | null} refusal the error of the last attempt to list them */
export function checkLockPermissions(locks, refusal) {
  report(refusal?.code === 'DENIED' || locks.some(mentionsHiddenName));
}

/** @param {Deadlock[]} deadlocks */
export function checkDeadlockPermissions(deadlocks) {
  const waiters = deadlocks.flatMap((deadlock) => deadlock.waiters);
  report(waiters.some(({ holds, waitingFor }) => waitingFor === hiddenName || holds.includes(hiddenName)));
}

/** @param {Semaphore} lock */
function mentionsHiddenName({ holders, line = [], reservations = [] }) {
  return [...holders, ...line].some(({ also }) => also?.some(({ name }) => name === hiddenName)) ||
    reservations.some(({ waitingFor }) => waitingFor === hiddenName);
}
