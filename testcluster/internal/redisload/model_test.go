package redisload

import (
	"errors"
	"testing"
	"time"
)

func TestCheckGroup(t *testing.T) {
	// at returns an operation that takes a millisecond. Its TTL is 10 s.
	at := func(second int, k kind, value, reply string, keys ...int) op {
		if keys == nil {
			keys = []int{0}
		}
		start := time.Duration(second) * time.Second
		return op{kind: k, value: value, reply: reply, keys: keys, ttl: 10 * time.Second, start: start, end: start + time.Millisecond}
	}
	withToken := func(token uint64, o op) op { o.token = token; return o }
	held := at(0, setNX, "a", replyOK)
	native := withToken(5, at(0, nativeAcquire, "a", replyOK))
	forever := held
	forever.ttl = 0
	for _, c := range []struct {
		name string
		ok   bool
		ops  []op
	}{
		{"grant after the TTL", true, []op{held, at(10, setNX, "b", replyOK)}},
		{"grant before the TTL", false, []op{held, at(9, setNX, "b", replyOK)}},
		{"extension lost", false, []op{held, at(5, extend, "a", replyOK), at(12, get, "", replyNil)}},
		{"lock without a TTL lost", false, []op{forever, at(1000, get, "", replyNil)}},
		{"expired lock returns", false, []op{held, at(11, get, "", replyNil), at(12, get, "", "a")}},
		{"lost request", true, []op{at(0, setNX, "a", replyUnknown), at(1, get, "", replyNil)}},
		{"late request", true, []op{at(0, setNX, "a", replyUnknown), at(1, get, "", replyNil), at(2, get, "", "a")}},
		{"lost reply hides an early expiry", false, []op{held, at(1, setNX, "b", replyUnknown), at(2, get, "", "b")}},
		{"rejected but applied", false, []op{at(0, setNX, "a", replyNil), at(1, unlock, "a", "1")}},
		{"half of a script applied", false, []op{at(0, lockAll, "a", replyUnknown, 0, 1), at(1, get, "", "a"), at(2, get, "", replyNil, 1)}},
		{"native lock kept", true, []op{native, at(1, del, "", replyNative), at(2, nativeRelease, "a", "1")}},
		{"native lock deleted", false, []op{native, at(1, del, "", "1")}},
		{"token falls", false, []op{native, at(11, setNX, "b", replyOK), withToken(4, at(12, token, "b", replyOK))}},
		{"token changes", false, []op{held, withToken(1, at(1, token, "a", replyOK)), withToken(2, at(2, token, "a", replyOK))}},
	} {
		err := checkGroup(c.ops)
		wrongError := err != nil && !errors.Is(err, ErrNotLinearizable)
		if (err == nil) != c.ok || wrongError {
			t.Errorf("%s: got %v, want linearizable = %v", c.name, err, c.ok)
		}
	}
}
