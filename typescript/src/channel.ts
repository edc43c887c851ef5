// Carries commands to the worker thread as JSON in shared memory.
//
// A postMessage for each command is too slow. Collecting commands until a microtask is not safe either, because a
// program may block its event loop right after a release. So each command is written at once, and only the wake-ups
// are batched: one for the first command of a batch, and one at its end. The reader polls a batch that stays open.

import type { Command } from "./protocol.js";

const SIZE = 65_536;
const POLL_INTERVAL = 10;

// The cells of the header, which precedes the text.
const END = 0; // the length of the text; the writer raises it, and the reader resets it to 0
const OPEN = 1; // 1 while further commands may follow without a wake-up
const HEADER_SIZE = 8;

/** A message to the worker thread: a wake-up, or the memory that replaces a full one. */
export type Wakeup = SharedArrayBuffer | 0;

function view(memory: SharedArrayBuffer): { header: Int32Array; text: Buffer } {
  return { header: new Int32Array(memory, 0, 2), text: Buffer.from(memory, HEADER_SIZE) };
}

export class CommandWriter {
  readonly #wake: (message: Wakeup) => void;
  #memory = view(new SharedArrayBuffer(HEADER_SIZE));
  #batched = 0;

  constructor(wake: (message: Wakeup) => void) {
    this.#wake = wake;
  }

  write(command: Command): void {
    const json = `,${JSON.stringify(command)}`;
    const maxBytes = 3 * json.length;
    let fresh: Wakeup = 0;
    for (;;) {
      const { header, text } = this.#memory;
      const end = Atomics.load(header, END);
      if (end + maxBytes > text.length) {
        fresh = new SharedArrayBuffer(HEADER_SIZE + Math.max(SIZE, maxBytes));
        this.#memory = view(fresh);
      } else if (Atomics.compareExchange(header, END, end, end + text.write(json, end)) === end) break;
    }
    // Fake timers may replace queueMicrotask and nextTick, but not promises.
    if (++this.#batched === 1) void Promise.resolve().then(this.#endBatch);
    else if (!fresh) return;
    Atomics.store(this.#memory.header, OPEN, 1);
    this.#wake(fresh);
  }

  readonly #endBatch = (): void => {
    Atomics.store(this.#memory.header, OPEN, 0);
    if (this.#batched > 1) this.#wake(0);
    this.#batched = 0;
  };
}

export class CommandReader {
  readonly #run: (command: Command) => void;
  #memory = view(new SharedArrayBuffer(HEADER_SIZE));
  #start = 0;
  #poll: NodeJS.Timeout | undefined;

  constructor(run: (command: Command) => void) {
    this.#run = run;
  }

  wake(message: Wakeup): void {
    if (message) {
      this.#read();
      this.#memory = view(message);
      this.#start = 0;
    }
    this.#read();
  }

  #read(): void {
    const { header, text } = this.#memory;
    if (Atomics.load(header, OPEN)) {
      this.#poll ??= setTimeout(() => {
        this.#poll = undefined;
        this.#read();
      }, POLL_INTERVAL);
    }
    const end = Atomics.load(header, END);
    if (end === this.#start) return;
    const commands: Command[] = JSON.parse(`[${text.toString("utf8", this.#start + 1, end)}]`);
    this.#start = Atomics.compareExchange(header, END, end, 0) === end ? 0 : end;
    for (const command of commands) this.#run(command);
  }
}
