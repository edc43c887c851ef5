// Control over the sources of the client's random numbers.
import crypto from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

/** Replaces a function of a built-in module while the synchronous function `body` runs. */
export function withBuiltin(module, name, replacement, body) {
  const original = module[name];
  module[name] = replacement;
  syncBuiltinESMExports();
  try {
    return body();
  } finally {
    module[name] = original;
    syncBuiltinESMExports();
  }
}

/** Runs `body` with a kernel whose random bits are all set. */
export function withConstantKernel(body) {
  return withBuiltin(fs, "readSync", (_, bytes) => bytes.fill(0xff).length, body);
}

/** Runs `body` with a constant clock and a constant generator in node:crypto, as in every copy of a snapshot. */
export function withConstantProcess(body) {
  const fill = (bytes) => bytes.fill(0xff);
  const clock = () => [0, 0];
  return withBuiltin(crypto, "randomFillSync", fill, () => withBuiltin(process, "hrtime", clock, body));
}

export function withoutEntropy(body) {
  return withConstantKernel(() => withConstantProcess(body));
}
