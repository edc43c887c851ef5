// Parses node addresses. The clients of all languages must agree on the results, and tests/conformance/endpoints.json has their
// common test cases.

import { isIP } from "node:net";
import { InvalidRequestError } from "./errors.js";

export interface Endpoint {
  host: string;
  port: number;
  tls: boolean;
  /** The prefix of all request paths, without a trailing slash. */
  path: string;
}

const DEFAULT_PORT = 7362;
/** The default ports of two schemes, which are also the only port names. */
const WEB_PORTS: Record<string, number> = { http: 80, https: 443 };
const SCHEME = /^(https?|grpcs|tls):\/\//i;
const PORT_NAME = /(?<=^[^/]*:)https?$/i;
const BRACKETED = /\[(.*)\]/;
const ZONE = /%[\w.-]+(?=\])/;
/** White space, a query, a fragment, and an empty or zero port, which URL would accept. */
const UNSUPPORTED = /[\s?#]|:0*(\/|$)/;
const NAME = /^[\w.-]+$/;
/** Some resolvers read a name with this suffix as an IPv4 address. */
const NUMERIC_SUFFIX = /(^|\.)\d+\.?$/;
const PATH = /^[\w.~%+/-]*$/;

/** Parses [SCHEME://]HOST[:PORT][/PATH]. An empty host means this machine. */
export function parseEndpoint(text: string, tlsByDefault: boolean): Endpoint {
  if (text.includes("@")) {
    throw new InvalidRequestError("an endpoint contains @: remove the user name and password, which nodes do not use");
  }
  const scheme = SCHEME.exec(text)?.[1]?.toLowerCase() ?? "";
  const url = toUrl(text);
  if (!url) throw invalid(text);
  // URL rewrites an IPv6 address, and a certificate's IPv4 address would not match its form of ::ffff:127.0.0.1.
  const host = BRACKETED.exec(text)?.[1] ?? url.hostname;
  const port = url.port ? Number(url.port) : (WEB_PORTS[scheme] ?? DEFAULT_PORT);
  if (!isHost(host) || !PATH.test(url.pathname)) throw invalid(text);
  const tls = scheme === "" ? tlsByDefault : scheme !== "http";
  return { host, port, tls, path: url.pathname.replace(/\/+$/, "") };
}

/** Returns the URL without its IPv6 zone. The scheme is one for which URL rewrites neither the host nor the port. */
function toUrl(text: string): URL | null {
  const rest = text
    .replace(PORT_NAME, (name) => String(WEB_PORTS[name.toLowerCase()]))
    .replace(SCHEME, "")
    .replace(ZONE, "")
    .replace(/^:/, "127.0.0.1:");
  return UNSUPPORTED.test(rest) ? null : URL.parse(`sema://${rest}`);
}

function isHost(host: string): boolean {
  const isName = NAME.test(host) && !NUMERIC_SUFFIX.test(host);
  return isName || isIP(host) !== 0;
}

function invalid(text: string): InvalidRequestError {
  const syntax = "use HOST, HOST:PORT or https://HOST:PORT/PATH, with an IPv6 address in brackets";
  return new InvalidRequestError(`invalid endpoint "${text}": ${syntax}`);
}
