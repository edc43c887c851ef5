package servecmd

import "testing"

func TestDevGatewayIsNoMoreExposedThanNodes(t *testing.T) {
	for _, c := range []struct {
		redis, listen string
		valid         bool
	}{
		{"127.0.0.1:6390", "127.0.0.1", true}, {"unix:redis.sock", "127.0.0.1", true}, {":6390", "0.0.0.0", true},
		{":6390", "127.0.0.1", false}, {"6390", "127.0.0.1", false},
	} {
		if _, err := parseDevRedis(c.redis, c.listen); (err == nil) != c.valid {
			t.Errorf("--redis %s --listen %s: error %v", c.redis, c.listen, err)
		}
	}
}
