// Measures stalls of the machine, for results that depend on the client's time limits.

/** A shorter stall cannot make a request of this process miss the shortest of those limits, which is about 1 s. */
const MIN_STALL = 500;
const MAX_RUNS = 4;

/**
 * Returns the result of `action` from a run during which the event loop did not stall, or else from the last run.
 *
 * Only the measurement causes a repetition, and an error never does. Assert safety inside `action`, where it must hold
 * in every run. Assert what depends on timely responses on the result.
 */
export async function withoutStall(t, action) {
  for (let run = 1; ; run++) {
    let [last, longest] = [performance.now(), 0];
    const measure = () => {
      const now = performance.now();
      [last, longest] = [now, Math.max(longest, now - last)];
    };
    const timer = setInterval(measure, 20);
    const result = await action().finally(() => clearInterval(timer));
    measure();
    if (longest < MIN_STALL || run === MAX_RUNS) return result;
    t.diagnostic(`repeating after a stall of ${Math.round(longest)} ms`);
  }
}
