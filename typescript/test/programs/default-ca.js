// Trusts the CA in the argument by making it the default of this thread.
import { readFileSync } from "node:fs";
import tls from "node:tls";
import { Client } from "semanode";

tls.setDefaultCACertificates([readFileSync(process.argv[2], "utf8")]);
await new Client().get("billing/default-ca");
