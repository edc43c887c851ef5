// Simulates NTP slewing in every thread of this process. The machine's clock does not change.
const os = require("node:os");
const threads = require("node:worker_threads");

// The cells that the threads share. Times are in microseconds.
const SINCE = 0; // when the rate last changed
const PPM = 1;
const BASE_LAG = 2; // the lag at that time
const OBSERVED_LAG = 3;

const cells = /** @type {BigInt64Array} */ (
  threads.getEnvironmentData("slew") ?? new BigInt64Array(new SharedArrayBuffer(4 * BigInt64Array.BYTES_PER_ELEMENT))
);
threads.setEnvironmentData("slew", cells);

/** Returns the true CLOCK_MONOTONIC in microseconds, which the driver shares with the suite. */
function now() {
  return Number(process.hrtime.bigint() / 1000n);
}

function lag() {
  const elapsed = BigInt(now()) - Atomics.load(cells, SINCE);
  return Atomics.load(cells, BASE_LAG) + (elapsed * Atomics.load(cells, PPM)) / 1_000_000n;
}

/**
 * Makes the clocks run slow by `ppm` parts per million, and returns the lag of the client's last reading.
 * @param {number} ppm
 */
function slew(ppm) {
  const base = lag();
  Atomics.store(cells, PPM, 0n); // so that a concurrent reading does not count the lag twice
  Atomics.store(cells, BASE_LAG, base);
  Atomics.store(cells, SINCE, BigInt(now()));
  Atomics.store(cells, PPM, BigInt(ppm));
  return Number(Atomics.load(cells, OBSERVED_LAG));
}

// These are the clocks that the client reads. Both return seconds.
for (const source of [process, os]) {
  const read = source.uptime;
  source.uptime = () => {
    const uptime = read();
    const behind = lag();
    Atomics.store(cells, OBSERVED_LAG, behind);
    return uptime - Number(behind) / 1e6;
  };
}

// The client starts its thread without the program's preloads, so this file adds itself.
threads.Worker = class extends threads.Worker {
  /** @param {ConstructorParameters<typeof threads.Worker>} args */
  constructor(...[source, options]) {
    super(source, { ...options, execArgv: ["--require", __filename] });
  }
};

module.exports = { now, slew };
