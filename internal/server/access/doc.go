// Package access implements authentication, authorization and quotas. It reads the access file, identifies callers by
// client certificate, access token or JWT, and checks their permissions and limits.
//
// # The access file
//
// The access file is a YAML file, described in docs/operating/access.md. [Parse] rejects unknown keys and
// values and reports all errors at once, with line numbers. A [Policy] is the immutable content of
// one version of the file. A [Control] holds the current policy and replaces it when the file
// changes. If the new file is unreadable or invalid, the Control logs an error and keeps the
// previous rules. It still revokes the credentials that were evidently deleted.
//
// # Access tokens
//
// A token is "sema_" followed by 256 random bits, and the file stores its SHA-256 hash. A slow hash
// such as bcrypt is unnecessary, because random bits cannot be guessed as passwords can, and it
// would add a tenth of a second to every request. See [Policy.ByToken] for timing attacks.
//
// # JWTs
//
// [Policy.ByJWT] verifies a JWT with keys that are already in memory, and remembers the result. After
// [Control.FetchKeys], a background job for each issuer keeps those keys current. A change of the keys
// replaces the policy, as a change of the file does.
//
// # Performance
//
// Checking a token takes one SHA-256 and one map lookup per request or stream. Checking a
// permission is a binary search over the identity's prefixes and does not allocate. The check never
// reads cluster state, so neither the text nor the timing of a denial reveals whether a name is
// locked.
//
// # Concurrency
//
// All methods are safe for concurrent use. A Control runs one goroutine that polls the file, and one
// for each issuer, until Close is called.
package access
