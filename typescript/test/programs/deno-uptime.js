// Fails once Deno's process.uptime ignores a fake performance.now. Then delete denoUptime in src/clock.ts.
import assert from "node:assert/strict";
import process from "node:process";

const HOUR = 3600;
performance.now = () => HOUR * 1000;
assert.equal(Math.round(process.uptime()), HOUR);
