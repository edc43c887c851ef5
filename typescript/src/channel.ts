// Carries commands to the worker thread as JSON in shared memory.
//
// A postMessage for each command is too slow. Collecting commands until a microtask is not safe either, because a
// program may block its event loop right after a release. So each command is written at once, and only the wake-ups
// are batched: one for the first command of a batch, and one at its end. The reader polls a batch that stays open.

import type { Command } from "./protocol.js";

const SIZE = 65_536;
const POLL_INTERVAL = 10;
const RESOLVED = Promise.resolve();

// The cells of the header, which precedes the text.
const END = 0; // the length of the text; the writer raises it, and the reader resets it to 0
const OPEN = 1; // 1 while further commands may follow without a wake-up
const HEADER_SIZE = 8;

/** A message to the worker thread: a wake-up, or the memory that replaces a full one. */
export type Wakeup = SharedArrayBuffer | 0;

interface View {
  header: Int32Array;
  /** The commands, each preceded by a comma. */
  text: Buffer;
}

function view(memory: SharedArrayBuffer): View {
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
    const newMemory = this.#append(`,${JSON.stringify(command)}`);
    this.#batched++;
    const beginsBatch = this.#batched === 1;
    // Fake timers may replace queueMicrotask and nextTick, but not promises.
    if (beginsBatch) void RESOLVED.then(this.#endBatch);
    if (beginsBatch || newMemory) {
      Atomics.store(this.#memory.header, OPEN, 1);
      this.#wake(newMemory ?? 0);
    }
  }

  /** Appends to the text. If the memory is full, it returns the one that replaces it, which the reader must be sent. */
  #append(json: string): SharedArrayBuffer | undefined {
    const maxBytes = 3 * json.length;
    let newMemory: SharedArrayBuffer | undefined;
    for (;;) {
      const { header, text } = this.#memory;
      const end = Atomics.load(header, END);
      if (end + maxBytes > text.length) {
        newMemory = new SharedArrayBuffer(HEADER_SIZE + Math.max(SIZE, maxBytes));
        this.#memory = view(newMemory);
        continue;
      }
      // The bytes are written before END publishes them. If the reader has just reset END, they are written again.
      const written = text.write(json, end);
      const published = Atomics.compareExchange(header, END, end, end + written) === end;
      if (published) return newMemory;
    }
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
  /** The position of the first unread command. */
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
    // OPEN is read before END, so that a command that this read misses is followed by a poll or a wake-up.
    if (Atomics.load(header, OPEN)) this.#schedulePoll();
    const end = Atomics.load(header, END);
    if (end === this.#start) return;
    const json = text.toString("utf8", this.#start + 1, end); // without the first comma
    const commands: Command[] = JSON.parse(`[${json}]`);
    // The text can start over only if the writer has appended nothing since END was read.
    const reset = Atomics.compareExchange(header, END, end, 0) === end;
    this.#start = reset ? 0 : end;
    for (const command of commands) this.#run(command);
  }

  #schedulePoll(): void {
    this.#poll ??= setTimeout(() => {
      this.#poll = undefined;
      this.#read();
    }, POLL_INTERVAL);
  }
}
