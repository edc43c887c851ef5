// Schedules a job for every second, on a clock that is behind by the given time, and prints the outcome of each period.
// After any input, runs no longer finish.
import cron from "node-cron";
import { Client } from "semanode";
import { longTTL } from "../fixtures.js";

const skew = Number(process.argv[2]);
const RealDate = Date;
globalThis.Date = class extends RealDate {
  constructor(...args) {
    super(...(args.length > 0 ? args : [Date.now()]));
  }
  static now() {
    return RealDate.now() - skew;
  }
};

let hang = false;
process.stdin.on("end", () => process.exit());
process.stdin.on("data", () => {
  hang = true;
});

const report = (date, outcome) => console.log(JSON.stringify({ period: date.getTime(), outcome, hang }));
async function job({ date }) {
  report(date, "ran");
  if (hang) await new Promise(() => {});
}

cron.setRunCoordinator(new Client().runCoordinator());
cron
  .schedule("* * * * * *", job, { name: "job", distributed: true, distributedLease: longTTL })
  .on("execution:skipped", ({ date, reason }) => report(date, reason));
