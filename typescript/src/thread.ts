// Starts and calls the worker thread, which does all I/O and timing. A blocked event loop or fake timers in the
// program's thread therefore affect neither renewals nor waits. The client IDs exist only in the worker thread, so
// nothing that a program can copy contains them.

import { Worker } from "node:worker_threads";
import { workerSource } from "./embedded.js";
import { messageOf, OutcomeUnknownError, packError, UnavailableError } from "./errors.js";
import type { Command, Message, Operation, Reply } from "./protocol.js";

const receivers = new Map<number, (reply: Reply) => void>();
let worker: Worker | undefined;
let busy = false;
let lastId = 0;

export function newId(): number {
  return ++lastId;
}

/** Starts an operation, which keeps the process alive until its last reply. `replaces` is dropped first. */
export function start(
  id: number,
  settings: string,
  operation: Operation,
  receive: (reply: Reply) => void,
  replaces?: number,
): void {
  worker ??= spawn();
  worker.postMessage({ cancel: replaces, start: { id, settings, operation } } satisfies Command);
  if (replaces) receivers.delete(replaces);
  receivers.set(id, receive);
  updateRef();
}

/** Cancels an operation. If it has not replied yet, it still does. */
export function cancel(id: number): void {
  worker?.postMessage({ cancel: id } satisfies Command);
}

/** Cancels an operation and ignores its further replies. */
export function drop(id: number): void {
  cancel(id);
  receivers.delete(id);
  updateRef();
}

function updateRef(): void {
  if (receivers.size > 0 || busy) worker?.ref();
  else worker?.unref();
}

function spawn(): Worker {
  // The program's loaders and preloads could fail in this thread, or install fake timers and HTTP mocks in it.
  const { NODE_OPTIONS: _, ...env } = process.env;
  let thread: Worker;
  try {
    thread = new Worker(workerSource, { eval: true, execArgv: [], env, name: "semanode" });
  } catch (cause) {
    throw new UnavailableError(`cannot start the client's worker thread: ${messageOf(cause)}`, { cause });
  }
  let failure = "it was terminated";
  thread.on("message", dispatch);
  thread.on("error", (error) => {
    failure = messageOf(error);
  });
  thread.on("exit", () => {
    worker = undefined;
    busy = false;
    const error = packError(new OutcomeUnknownError(`the client's worker thread has exited: ${failure}`));
    for (const id of [...receivers.keys()]) dispatch({ id, error });
  });
  return thread;
}

function dispatch(message: Message): void {
  if ("warning" in message) process.emitWarning(message.warning, "SemaWarning");
  else if ("busy" in message) busy = message.busy;
  else {
    const receive = receivers.get(message.id);
    if (!message.more) receivers.delete(message.id);
    receive?.(message);
  }
  updateRef();
}
