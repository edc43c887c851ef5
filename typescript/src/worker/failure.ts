import { DeniedError, UnauthenticatedError } from "../errors.js";

export const REFUSED = "connection refused";
export const TIMED_OUT = "no response in time";
export const CANCELED = "canceled";
export const NO_ADDRESS = "no address";
export const UNRESOLVED = "cannot resolve the host name";
export const HTTP1_REQUIRED = "the HTTP API requires HTTP/1.1: configure the proxy to use HTTP/2 only for gRPC";

/** One try has failed, and another one may succeed. */
export class Failure extends Error {
  /** The request may have taken effect. */
  maybeApplied = true;
  /** What is at fault: only this connection, the node, the node for now, or every node. */
  fault: "connection" | "node" | "request" | "cluster" = "node";
  /** The pause before the next round of tries. */
  retryAfter = 0;
  /** The failure is the response of a node. */
  fromNode = false;
  /** The node has rejected the credentials with this error, which ends the call if other nodes agree. */
  rejection: UnauthenticatedError | undefined;

  constructor(message: string, details?: Partial<Pick<Failure, "maybeApplied" | "fault" | "retryAfter" | "fromNode">>) {
    super(message);
    Object.assign(this, details);
  }
}

/** Converts one node's rejection of the credentials. */
export function rejectionFailure(error: UnauthenticatedError): Failure {
  const failure = new Failure(error.message, { maybeApplied: false, fromNode: true });
  failure.rejection = error;
  return failure;
}

/** Reports whether a node has rejected the caller's identity or permissions, which another node may accept. */
export function rejectsCaller(error: unknown): boolean {
  return error instanceof UnauthenticatedError || error instanceof DeniedError;
}
