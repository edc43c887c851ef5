// Random bytes that differ between restored copies of a process. Those of node:crypto do not, because its generator's
// state is part of the snapshot.

import { randomFillSync } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";

const DEVICE = "/dev/urandom";
const SIZE = 16;

declare const Deno: { permissions: { querySync(permission: object): { state: string } } } | undefined;

/** Returns 16 bytes. The first four include the clock, in case the kernel's generator is unavailable or was copied. */
export function drawEntropy(): Buffer {
  const bytes = Buffer.allocUnsafe(SIZE);
  if (!fillFromKernel(bytes)) randomFillSync(bytes);
  const [, nanoseconds] = process.hrtime();
  bytes.writeInt32LE(bytes.readInt32LE() ^ nanoseconds);
  return bytes;
}

/** Reports whether it filled the buffer. It keeps no descriptor, which could outlive the worker thread. */
function fillFromKernel(bytes: Buffer): boolean {
  let descriptor: number | undefined;
  try {
    if (!mayOpenDevice()) return false;
    descriptor = openSync(DEVICE, "r");
    return readSync(descriptor, bytes, 0, bytes.length, null) === bytes.length;
  } catch {
    return false; // a sandbox may hide or forbid the device
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function mayOpenDevice(): boolean {
  if (process.platform === "win32") return false;
  if (typeof Deno === "undefined") return true;
  // Deno would prompt for a permission that it does not have yet.
  const { state } = Deno.permissions.querySync({ name: "read", path: DEVICE });
  return state === "granted";
}
