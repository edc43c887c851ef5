// Tests of the Redis gateway with real lock libraries and a real Redis server. They are a separate module so that
// programs that embed Sema do not depend on these libraries.
module github.com/semanode/sema/internal/redis/gatewaytest

// The version that redsync requires.
go 1.27.5

require (
	github.com/go-redsync/redsync/v4 v4.18.1 // v4.18.2 requires rueidiscompat v1.0.80, which is not available
	github.com/redis/go-redis/v9 v9.24.1
	github.com/semanode/sema v0.0.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	go.uber.org/atomic v1.12.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)

replace github.com/semanode/sema => ../../..
