// The data layer of the default run. Run it under .ci/with-databases. The step data-layers tests those in layers/.
import postgres from "postgres";
import { describeLayer } from "./layer-cases.js";

describeLayer("postgres.js", (url) => {
  const db = postgres(url);
  return { db, close: () => db.end({ timeout: 0 }) };
});
