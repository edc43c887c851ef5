// The default CAs of a thread. Since Node.js 24, a worker thread does not inherit them from the program.

import tls from "node:tls";

// Node.js 20 has neither function.
const store = tls as { getCACertificates?(): string[]; setDefaultCACertificates?(roots: readonly string[]): void };

/** Returns the CAs that this thread trusts, including those of --use-system-ca and tls.setDefaultCACertificates. */
export function defaultRoots(): readonly string[] | undefined {
  if (!store.setDefaultCACertificates) return undefined;
  return store.getCACertificates?.();
}

export function adoptRoots(roots: readonly string[]): void {
  // Setting an equal list would drop the CAs of --use-openssl-ca, which the list omits.
  if (String(roots) !== String(defaultRoots())) store.setDefaultCACertificates?.(roots);
}
