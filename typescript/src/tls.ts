// The rules for TLS certificates. With an explicit CA, the client accepts the chains and names that the Go client
// accepts. Without one, the default rules of Node.js apply.

import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { checkServerIdentity, createSecureContext, type PeerCertificate, type SecureContext } from "node:tls";

export interface Pem {
  ca: string | undefined;
  cert: string | undefined;
  key: string | undefined;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;
/** The end of a file without a final newline, directly followed by the next file of a bundle. */
const MISSING_NEWLINE = /^-----END CERTIFICATE-----(?=-----BEGIN )/gm;
const HOST_NAME = /^[\w-]+(\.[\w-]+)*$/;
const SERVER_USAGE = "1.3.6.1.5.5.7.3.1";
/** OpenSSL's trust settings for SERVER_USAGE in DER. They follow the certificate in a TRUSTED CERTIFICATE block. */
const TRUSTED_FOR_SERVERS = Buffer.from("300c300a06082b06010505070301", "hex");

/** Returns the text of a PEM file, which may be UTF-8 or UTF-16 and have any line endings. */
export function decodePem(data: Uint8Array): string {
  const bytes = Buffer.from(data).toString("latin1");
  const ascii = bytes.replace(/[^\t-~]/g, "");
  return ascii.replace(/\r\n?/g, "\n");
}

/** Returns the context for TLS connections, or throws if the PEM data is incomplete. */
export function secureContext(pem: Pem): SecureContext {
  for (const [name, text] of Object.entries(pem)) {
    if (text !== undefined && !text.includes("-----END ")) throw new Error(`${name} contains no PEM data`);
  }
  const bundle = pem.ca?.replace(MISSING_NEWLINE, "$&\n");
  return createSecureContext({ ...pem, ca: bundle && trustAnchors(bundle) });
}

/** Returns when the next intermediate of a CA bundle expires, so that a context must be created again without it. */
export function nextExpiry(bundle: string | undefined): number {
  const current = certificatesOf(bundle ?? "").filter((each) => isIntermediate(each) && !hasExpired(each));
  return Math.min(...current.map(({ validTo }) => Date.parse(validTo)));
}

/**
 * Marks each intermediate of a CA bundle as trusted if the bundle lacks its issuer, so that a chain need not continue to
 * a root. The option allowPartialTrustChain would also cut short the client's own chain, which OpenSSL completes from
 * the bundle.
 */
function trustAnchors(bundle: string): string {
  const issuers = certificatesOf(bundle).filter((each) => !hasExpired(each));
  const anchors = bundle.replace(CERTIFICATE, (block) => {
    const certificate = parse(block);
    if (!certificate || !isIntermediate(certificate)) return block;
    // OpenSSL ignores the expiry of a marked certificate, and prefers any in the bundle to one that the node sends.
    if (hasExpired(certificate)) return "";
    if (issuers.some((issuer) => certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey))) return block;
    // OpenSSL does not check the usage of a trusted certificate.
    const mayIssueForServers = certificate.keyUsage?.includes(SERVER_USAGE) ?? true;
    return mayIssueForServers ? trustedBlock(certificate) : block;
  });
  return anchors.includes("-----BEGIN ") ? anchors : bundle; // empty data would select the default CAs
}

function certificatesOf(bundle: string): X509Certificate[] {
  const blocks = bundle.match(CERTIFICATE) ?? [];
  return blocks.flatMap((block) => parse(block) ?? []);
}

function isIntermediate({ ca, subject, issuer }: X509Certificate): boolean {
  return ca && subject !== issuer;
}

function hasExpired({ validTo }: X509Certificate): boolean {
  return Date.parse(validTo) < Date.now();
}

function parse(block: string): X509Certificate | undefined {
  try {
    return new X509Certificate(block);
  } catch {
    return undefined; // createSecureContext decides what an invalid block means
  }
}

function trustedBlock(certificate: X509Certificate): string {
  const base64 = Buffer.concat([certificate.raw, TRUSTED_FOR_SERVERS]).toString("base64");
  const lines = base64.replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----`;
}

/** Removes the port, the brackets and the IPv6 zone that a server name may have. */
export function hostOf(serverName: string): string {
  const bracketed = /^\[(.+)\](?::\d+)?$/.exec(serverName);
  const withPort = /^([^:]+):\d+$/.exec(serverName);
  const host = bracketed?.[1] ?? withPort?.[1] ?? serverName;
  return isIP(host) ? host.replace(/%.*/, "") : host;
}

/** Returns an error unless Node.js or Go would accept a certificate for a host name or an IP address. */
export function checkHost(host: string, certificate: PeerCertificate): Error | undefined {
  const error = checkServerIdentity(host, certificate);
  if (error === undefined) return undefined;
  const accepted = isIP(host) ? coversAddress(host, certificate) : coversByWildcard(host, certificate);
  return accepted ? undefined : error;
}

function coversAddress(address: string, { raw }: PeerCertificate): boolean {
  const unmapped = address.replace(/^::ffff:(?=\d+\.)/i, "");
  return new X509Certificate(raw).checkIP(unmapped) !== undefined;
}

/** Node.js rejects a wildcard before a single label, such as "*.internal". */
function coversByWildcard(host: string, { raw }: PeerCertificate): boolean {
  const name = host.replace(/\.$/, "");
  if (!HOST_NAME.test(name) || !name.includes(".")) return false;
  const pattern = name.replace(/^[^.]+/, "*");
  return new X509Certificate(raw).checkHost(pattern, { wildcards: false, subject: "never" }) !== undefined;
}
