// Acquires a lock that only the identity in the argument may acquire, with settings from the variables.
import { Client } from "semanode";

await new Client().withLock(`${process.argv[2]}/variables`, () => {});
