// Recognizes access tokens and JWTs by their form, to accept them and to keep them out of messages and DNS queries.

const MAX_LENGTH = 8192;
const WHOLE = /^(sema_[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+)$/;
const HIDDEN = "(not shown)";
/** It also matches a truncated JWT. */
const JWT = /eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?/g;
/** The lookahead also finds a token that begins inside an earlier candidate. */
const CANDIDATE = /sema_(?=([\w-]{48}))/g;

export function isAccessToken(text: string): boolean {
  return text.length <= MAX_LENGTH && WHOLE.test(text);
}

export function hideAccessTokens(text: string): string {
  let hidden = text;
  for (const [prefix, body = ""] of text.matchAll(CANDIDATE)) {
    if (hasChecksum(body)) hidden = hidden.replaceAll(prefix + body, HIDDEN);
  }
  return hidden.replaceAll(JWT, HIDDEN);
}

export function containsAccessToken(text: string): boolean {
  return hideAccessTokens(text) !== text;
}

/** Distinguishes a token from an ordinary name, as the nodes do: its last four bytes are the CRC-32C of the others. */
function hasChecksum(body: string): boolean {
  const data = Buffer.from(body, "base64url");
  const checksumAt = data.length - 4;
  let crc = ~0;
  for (const byte of data.subarray(0, checksumAt)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (0x82f63b78 * (crc & 1));
  }
  return ~crc === data.readInt32BE(checksumAt);
}
