identities:
  - name: operator
    tokens: ["sha256:fa86b7e289864a02aab7c4567a560b229aa5adcaf749b3c21dba0b5d277b47be"]
  - name: ci
    tokens: ["sha256:cbb0a57b8fb343a4e5add7857f9a1f4eb4c74305202ad5d57e49c89c4926e80f"]
    certificate: {cn: [ci], dns: [ci.example.com], uri: ["spiffe://example.com/ci"]}
    limits: {holds: 2, tickets: 5, requests-per-second: 500, burst: 1000, clients: 200}
groups:
  people: [operator]
rules:
  - {who: ["*"], names: ["ci/"], rights: [read, acquire]}
  - {who: [people], names: [""], rights: [read, acquire, force]}
  - {who: [operator], rights: [admin]}
limits: {holds: 10000}
cluster: {holds: 1000000, names: 1000000}
