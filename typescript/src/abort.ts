const subscriptions = new WeakMap<AbortSignal, Set<() => void>>();

function notify(this: AbortSignal): void {
  for (const callback of subscriptions.get(this) ?? []) callback();
}

/**
 * Calls `callback` when the signal aborts, and returns a function that unsubscribes. All callbacks of a signal share one
 * listener, so that any number of calls can use it without a MaxListenersExceededWarning.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const callbacks = subscriptions.get(signal) ?? new Set();
  if (callbacks.size === 0) {
    subscriptions.set(signal, callbacks);
    signal.addEventListener("abort", notify);
  }
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback)) return;
    if (callbacks.size === 0) signal.removeEventListener("abort", notify);
  };
}
