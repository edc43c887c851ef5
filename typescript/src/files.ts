// Reads the files with a token, a key or certificates. Their size is limited, in case a path names the wrong file.

import { closeSync, createReadStream, openSync, readSync } from "node:fs";

const MAX_BYTES = 1 << 20;

/** Returns the contents of a file. If it is too large, the error's message begins with `subject`. */
export async function readLimited(subject: string, path: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of createReadStream(path, { end: MAX_BYTES })) chunks.push(chunk); // `end` is inclusive
  return checkSize(subject, Buffer.concat(chunks));
}

/** The synchronous form of `readLimited`. */
export function readLimitedSync(subject: string, path: string): Buffer {
  const data = Buffer.alloc(MAX_BYTES + 1);
  const descriptor = openSync(path, "r");
  try {
    let size = 0;
    while (size < data.length) {
      const count = readSync(descriptor, data, size, data.length - size, null);
      if (count === 0) break;
      size += count;
    }
    return checkSize(subject, data.subarray(0, size));
  } finally {
    closeSync(descriptor);
  }
}

function checkSize(subject: string, data: Buffer): Buffer {
  if (data.length > MAX_BYTES) throw new Error(`${subject} is larger than 1 MiB: check its path`);
  return data;
}
