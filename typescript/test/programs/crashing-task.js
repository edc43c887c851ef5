// A background task of node-cron whose process exits in the middle of a run.
export function task() {
  process.exit(1);
}
