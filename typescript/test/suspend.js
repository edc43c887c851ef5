// Simulates a suspension, by adding to both sources of the uptime. Import this module first.
import fs from "node:fs";
import os from "node:os";

let suspended = 0;
const { uptime } = os;
const { readFileSync } = fs;

os.uptime = () => uptime() + suspended;
fs.readFileSync = (path, ...options) => {
  const content = readFileSync(path, ...options);
  return path === "/proc/uptime" ? String(Number.parseFloat(content) + suspended) : content;
};

/** Advances the uptime for the CommonJS build, in this thread only. */
export function suspend(milliseconds) {
  suspended += milliseconds / 1000;
}
