// Identifies the process of a worker, in a tag at the end of its owner in the group. The clients of all languages must
// agree on the tag, and tests/conformance/spread.json has their common test cases.

import { randomInt } from "node:crypto";
import { hostname } from "node:os";
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";
import { crc32 } from "node:zlib";

declare const Deno: { permissions: { querySync(permission: object): { state: string } } } | undefined;

const TAG = /@([0-9a-f]{1,8})\.([1-9][0-9]{0,8})\.([0-9a-f]{1,8})$/;
const NONCE_KEY = "semanode.processNonce";
/** The nonce of a thread that has not inherited one. It may belong to any process with its PID. */
const UNKNOWN_NONCE = "0";
/** Set on import, so that the threads that the program starts afterwards inherit it. */
const NONCE = sharedNonce();

export interface ProcessId {
  /** The checksum of the host name. */
  readonly host: string;
  readonly pid: number;
  /** Distinguishes the restarts of a container, which all get the same PID. */
  readonly nonce: string;
}

/** Returns undefined if the host name is unavailable. */
export function thisProcess(): ProcessId | undefined {
  const name = hostName();
  if (name === "") return undefined;
  return { host: hostChecksum(name), pid: process.pid, nonce: NONCE };
}

export function formatTag({ host, pid, nonce }: ProcessId): string {
  return `@${host}.${pid}.${nonce}`;
}

/** Returns the process of a member, or undefined if its owner has no tag. */
export function parseTag(owner: string): ProcessId | undefined {
  const [, host, pid, nonce] = TAG.exec(owner) ?? [];
  if (!host || !nonce) return undefined;
  return { host, pid: Number(pid), nonce };
}

/** Reports whether `other` seems to have ended on the host of `self`. A mistake only delays a join. */
export function hasEnded(other: ProcessId, self: ProcessId): boolean {
  if (other.host !== self.host) return false;
  if (other.pid !== self.pid) return !mayExist(other.pid);
  const areNoncesKnown = other.nonce !== UNKNOWN_NONCE && self.nonce !== UNKNOWN_NONCE;
  return areNoncesKnown && other.nonce !== self.nonce;
}

/** Returns the CRC-32 (IEEE) of a name in hexadecimal. */
export function hostChecksum(name: string): string {
  return crc32(name).toString(16);
}

/**
 * Returns the nonce that all copies of this package in the process share. Only the main thread draws it, because other
 * threads could not agree on one.
 */
function sharedNonce(): string {
  const existing = getEnvironmentData(NONCE_KEY);
  if (typeof existing === "string") return existing;
  if (!isMainThread) return UNKNOWN_NONCE;
  const nonce = randomInt(1, 2 ** 32).toString(16);
  setEnvironmentData(NONCE_KEY, nonce);
  return nonce;
}

/** Returns "" if the host name is unavailable. */
function hostName(): string {
  try {
    return isPermitted({ name: "sys", kind: "hostname" }) ? hostname() : "";
  } catch {
    return "";
  }
}

/** Returns false only if the system confirms that no process has this PID. */
function mayExist(pid: number): boolean {
  // On Windows, Node.js checks a handle of the process for signal 0. Other runtimes might deliver a signal.
  const isNode = !process.versions.bun && !process.versions.deno;
  if (process.platform === "win32" && !isNode) return true;
  try {
    if (isPermitted({ name: "run" })) process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Deno would prompt for a permission that it does not have yet. */
function isPermitted(permission: object): boolean {
  return typeof Deno === "undefined" || Deno.permissions.querySync(permission).state === "granted";
}
