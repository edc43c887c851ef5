// The connection settings of a client. Options take precedence over the variables of the semanode command.

import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { InvalidRequestError, messageOf } from "./errors.js";
import { decodePem, secureContext } from "./tls.js";
import type { ClientOptions } from "./types.js";

export interface Endpoint {
  host: string;
  port: number;
  tls: boolean;
  /** The prefix of all request paths, without a trailing slash. */
  path: string;
}

/** Plain data. Paths are absolute, and `ca`, `cert` and `key` are paths or PEM text. */
export interface Settings {
  endpoints: Endpoint[];
  ca: string | undefined;
  cert: string | undefined;
  key: string | undefined;
  serverName: string | undefined;
  token: string | undefined;
  tokenFile: string | undefined;
}

const DEFAULT_PORT = 7362;
const URL_PORTS: Record<string, number> = { http: 80, https: 443 };
const ADDRESS =
  /^(?:(https?|grpcs?|tcp|tls|dns):\/{2,3})?(\[[^\]]+\]|[^\s/:?#[\]"'=,;*\\]*)(?::(\d+))?(\/[\w.~%+/-]*)?$/i;

export function readSettings(options: ClientOptions): Settings {
  const given = options.endpoints ?? variable("ENDPOINTS") ?? "127.0.0.1";
  const addresses = typeof given === "string" ? given.split(/[\s,]+/).filter(Boolean) : given;
  if (!Array.isArray(addresses) || addresses.length === 0) {
    throw new InvalidRequestError("endpoints must contain the address of at least one node");
  }
  const plaintext = addresses.every((address) => !parseEndpoint(address, true).tls);
  const fallback = (name: string) => (options.endpoints && plaintext ? undefined : variable(name));
  const ca = pemOrPath(options.ca || fallback("TLS_CA"));
  const cert = pemOrPath(options.cert || fallback("TLS_CERT"));
  const key = pemOrPath(options.key || fallback("TLS_KEY"));
  if (plaintext && (ca || cert || key)) {
    throw new InvalidRequestError("ca, cert and key have no effect because no endpoint uses TLS: use https://");
  }
  if (key && !cert) throw new InvalidRequestError("key was given without its certificate: pass cert as well");

  const explicit = options.token || options.tokenFile;
  const tokenFile = explicit ? options.tokenFile : variable("TOKEN_FILE");
  const token = explicit ? options.token : variable("AUTH_TOKEN");
  const settings: Settings = {
    endpoints: [...new Set(addresses)].map((address) => parseEndpoint(address, Boolean(ca || cert))),
    ca,
    cert,
    key: key ?? cert,
    serverName: options.serverName || variable("TLS_SERVER_NAME"),
    token: token && !tokenFile ? checkToken(token) : undefined,
    tokenFile: tokenFile ? absolute(tokenFile) : undefined,
  };
  checkCredentials(settings);
  return settings;
}

/** Parses [SCHEME://]HOST[:PORT][/PATH]. An empty host means this machine. */
function parseEndpoint(address: unknown, tlsByDefault: boolean): Endpoint {
  const text = unquote(String(address));
  if (text.includes("@")) {
    throw new InvalidRequestError("an endpoint contains @: remove the user name and password, which nodes do not use");
  }
  const [match, given = "", name = "", digits, path = ""] = ADDRESS.exec(isIP(text) === 6 ? `[${text}]` : text) ?? [];
  const scheme = given.toLowerCase();
  const host = name.replace(/^\[|\]$/g, "");
  const port = digits ? Number(digits) : (URL_PORTS[scheme] ?? DEFAULT_PORT);
  const validHost = name.startsWith("[") ? isIP(host) : !/^\d+$/.test(host) && (host || digits);
  if (typeof address !== "string" || !match || !validHost || port < 1 || port > 65535) {
    throw new InvalidRequestError(`invalid endpoint "${text}": use HOST, HOST:PORT or https://HOST:PORT/PATH`);
  }
  const tls = scheme === "" || scheme === "dns" ? tlsByDefault : ["https", "grpcs", "tls"].includes(scheme);
  return { host: host || "127.0.0.1", port, tls, path: path.replace(/\/+$/, "") };
}

/** Reads the files once, so that a mistake fails the constructor instead of every request. */
function checkCredentials({ endpoints, ca, cert, key, token, tokenFile }: Settings): void {
  const exposed = endpoints.find(({ host, tls }) => !tls && !/^(localhost\.?|127(\.\d+){3}|::1)$/i.test(host));
  if (exposed && (token || tokenFile)) {
    throw new InvalidRequestError(`refusing to send the access token to ${exposed.host} without TLS: use https://`);
  }
  try {
    if (tokenFile) decodeToken(readFileSync(tokenFile));
  } catch (error) {
    // The message omits the path, because users sometimes pass the token itself as the path.
    const why = (error as NodeJS.ErrnoException).code ?? messageOf(error);
    throw new InvalidRequestError(`cannot read the token file: ${why}`);
  }
  try {
    const read = (source?: string) => (source && !isPem(source) ? decodePem(readFileSync(source)) : source);
    if (ca || cert) secureContext({ ca: read(ca), cert: read(cert), key: read(key) });
  } catch (error) {
    throw new InvalidRequestError(`cannot load ca, cert and key: ${messageOf(error)}`);
  }
}

export function isPem(source: string): boolean {
  return source.includes("-----BEGIN ");
}

/** Returns the token in a file, which may be UTF-8 or UTF-16, with or without a byte order mark. */
export function decodeToken(data: Buffer): string {
  return checkToken(data.toString("latin1").replace(/^(\xef\xbb\xbf|\xff\xfe|\xfe\xff)|\0/g, ""));
}

function checkToken(token: unknown): string {
  if (typeof token === "string" && /^sema_[\w-]{48}$/.test(token.trim())) return token.trim();
  throw new InvalidRequestError('invalid access token: expected sema_ and 48 characters, from "semanode token new"');
}

function pemOrPath(source: string | Uint8Array | undefined): string | undefined {
  if (source === undefined) return undefined;
  if (typeof source === "string") return isPem(source) ? source : absolute(source);
  const text = ArrayBuffer.isView(source) ? decodePem(source) : "";
  if (isPem(text)) return text;
  throw new InvalidRequestError("ca, cert and key must be paths or PEM data");
}

function absolute(path: string): string {
  return resolve(/^~[/\\]/.test(path) && !existsSync(path) ? homedir() + path.slice(1) : path);
}

function variable(name: string): string | undefined {
  return unquote(process.env[`SEMANODE_${name}`] ?? "") || undefined;
}

/** Removes the spaces and quotes that remain when no shell reads a value, as with `docker run --env-file`. */
function unquote(value: string): string {
  return value.replace(/^\s*["'“‘]([^"'“”‘’]*)["'”’]\s*$/, "$1").trim();
}
