// The default CAs of a thread. A worker thread does not inherit them from the program.

import { getCACertificates, setDefaultCACertificates } from "node:tls";

/** Returns the CAs that this thread trusts, including those of --use-system-ca and tls.setDefaultCACertificates. */
export function defaultRoots(): readonly string[] {
  return getCACertificates();
}

export function adoptRoots(roots: readonly string[]): void {
  // Setting an equal list would drop the CAs of --use-openssl-ca, which the list omits.
  if (String(roots) !== String(defaultRoots())) setDefaultCACertificates(roots);
}
