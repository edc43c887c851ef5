// The part of the Protocol Buffers encoding that the Exchange stream needs.

const VARINT = 0;
const BYTES = 2;
/** The sizes of the fixed-width wire types, which are skipped. */
const FIXED_SIZES: Record<number, number> = { 1: 8, 5: 4 };
/** Higher field numbers are unknown to this client. */
const MAX_FIELD = 15;

// Each byte of a varint has seven bits of the value, lowest first, and a flag if more bytes follow.
const BITS = 127;
const MORE = 128;
const BASE = 128;

/** The number of entries that a Message keeps for each length-delimited field. */
const SPAN_SIZE = 3;

/** Encodes fields with numbers up to 15. The caller must stay within the capacity, and each field below 16 KiB. */
export class Writer {
  readonly buffer: Buffer;
  length = 0;

  constructor(capacity: number) {
    this.buffer = Buffer.alloc(capacity);
  }

  /** Writes an unsigned integer, or nothing for 0. */
  uint(field: number, value: number | bigint): this {
    if (!value) return this;
    this.buffer[this.length++] = (field << 3) | VARINT;
    // A number cannot hold a large bigint exactly, so its lowest bits are written first.
    let wide = value;
    while (typeof wide === "bigint" && wide > Number.MAX_SAFE_INTEGER) {
      this.buffer[this.length++] = Number(wide & BigInt(BITS)) | MORE;
      wide >>= 7n;
    }
    let rest = Number(wide);
    while (rest >= BASE) {
      this.buffer[this.length++] = (rest % BASE) | MORE;
      rest = Math.floor(rest / BASE);
    }
    this.buffer[this.length++] = rest;
    return this;
  }

  bytes(field: number, value: string, encoding: "utf8" | "hex" = "utf8"): this {
    const start = this.begin(field);
    this.length += this.buffer.write(value, start, encoding);
    return this.end(start);
  }

  /** Writes milliseconds as a google.protobuf.Duration, or nothing for 0. */
  duration(field: number, time: number): this {
    if (!time) return this;
    const start = this.begin(field);
    const seconds = Math.floor(time / 1000);
    const nanoseconds = (time % 1000) * 1e6;
    this.uint(1, seconds);
    this.uint(2, nanoseconds);
    return this.end(start);
  }

  /** Starts an embedded message, and returns the argument for `end`. */
  begin(field: number): number {
    this.buffer[this.length] = (field << 3) | BYTES;
    this.length += 3; // the tag, and two bytes for the length
    return this.length;
  }

  /** Ends an embedded message. Its length always takes two bytes, so that its content need not move. */
  end(start: number): this {
    const size = this.length - start;
    this.buffer[start - 2] = (size & BITS) | MORE;
    this.buffer[start - 1] = size >> 7;
    return this;
  }
}

/** A decoded message. A missing field, or one of another type, has its default value. */
export class Message {
  readonly #buffer: Buffer;
  /** The last value of each varint field. */
  readonly #numbers: (number | bigint)[] = [];
  /** The number, start and end of each length-delimited field. */
  readonly #spans: number[] = [];
  #at: number;

  /** Throws a RangeError if the encoding is invalid. */
  constructor(buffer: Buffer, start: number, end: number) {
    this.#buffer = buffer;
    this.#at = start;
    while (this.#at < end) this.#readField();
    if (this.#at !== end) throw new RangeError("a field exceeds its message");
  }

  number(field: number): number {
    return Number(this.#numbers[field] ?? 0);
  }

  bigint(field: number): bigint {
    return BigInt(this.#numbers[field] ?? 0);
  }

  text(field: number): string {
    const i = this.#find(field, 0);
    if (i < 0) return "";
    return this.#buffer.toString("utf8", this.#spans[i + 1], this.#spans[i + 2]);
  }

  message(field: number): Message | undefined {
    const i = this.#find(field, 0);
    return i < 0 ? undefined : this.#embedded(i);
  }

  messages(field: number): Message[] {
    const found: Message[] = [];
    let i = this.#find(field, 0);
    while (i >= 0) {
      found.push(this.#embedded(i));
      i = this.#find(field, i + SPAN_SIZE);
    }
    return found;
  }

  /** Returns a google.protobuf.Duration in milliseconds. */
  time(field: number): number {
    const time = this.message(field);
    if (!time) return 0;
    return time.number(1) * 1000 + time.number(2) / 1e6;
  }

  /** Returns a google.protobuf.Timestamp, truncated to milliseconds as a parsed date is. */
  date(field: number): Date | undefined {
    const time = this.message(field);
    if (!time) return undefined;
    // The fraction is dropped first, because the sum could round it up to the next millisecond.
    return new Date(time.number(1) * 1000 + Math.floor(time.number(2) / 1e6));
  }

  #readField(): void {
    const tag = Number(this.#varint());
    const field = Math.floor(tag / 8);
    const type = tag % 8;
    if (type === VARINT) {
      const value = this.#varint();
      if (field <= MAX_FIELD) this.#numbers[field] = value;
    } else if (type === BYTES) {
      const size = Number(this.#varint());
      this.#spans.push(field, this.#at, this.#at + size);
      this.#at += size;
    } else {
      // A field of an unknown type cannot be skipped, so it counts as exceeding its message.
      this.#at += FIXED_SIZES[type] ?? Number.POSITIVE_INFINITY;
    }
  }

  /** Returns the index of a field's next span, or -1. */
  #find(field: number, from: number): number {
    for (let i = from; i < this.#spans.length; i += SPAN_SIZE) {
      if (this.#spans[i] === field) return i;
    }
    return -1;
  }

  #embedded(i: number): Message {
    return new Message(this.#buffer, this.#spans[i + 1] ?? 0, this.#spans[i + 2] ?? 0);
  }

  /** Returns a bigint only if the value has more than 49 bits. */
  #varint(): number | bigint {
    let value = 0;
    for (let scale = 1; scale < 2 ** 49; scale *= BASE) {
      const byte = this.#byte();
      value += (byte & BITS) * scale;
      if (byte < MORE) return value;
    }
    let wide = BigInt(value);
    for (let shift = 49n; shift < 70n; shift += 7n) {
      const byte = this.#byte();
      wide |= BigInt(byte & BITS) << shift;
      if (byte < MORE) return wide;
    }
    throw new RangeError("a varint is too long");
  }

  #byte(): number {
    const byte = this.#buffer[this.#at++];
    if (byte === undefined) throw new RangeError("a varint is truncated");
    return byte;
  }
}
