/**
 * The program of the worker thread. The build replaces this placeholder with worker/main.ts and its imports, because
 * bundlers leave a string alone, whereas they would move a file and rewrite a function.
 */
export const workerSource: string = "WORKER_SOURCE";
