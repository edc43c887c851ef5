package access

import (
	"errors"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func acceptForAnHour(string) (acceptedJWT, error) {
	return acceptedJWT{until: time.Now().Add(time.Hour)}, nil
}

func TestCacheVerifiesOneJWTAtATime(t *testing.T) {
	var cache jwtCache
	var running atomic.Int32
	verify := func(string) (acceptedJWT, error) {
		if running.Add(1) > 1 {
			t.Error("two verifications ran concurrently")
		}
		runtime.Gosched()
		running.Add(-1)
		return acceptedJWT{}, errors.New("invalid")
	}
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() { _, _ = cache.loadOrVerify(strconv.Itoa(i), verify) })
	}
	wg.Wait()
}

func TestRememberedJWTNeedsNoVerification(t *testing.T) {
	var cache jwtCache
	_, _ = cache.loadOrVerify("known", acceptForAnHour)
	_, err := cache.loadOrVerify("new", func(string) (acceptedJWT, error) { // so another verification is in progress
		return cache.loadOrVerify("known", func(string) (acceptedJWT, error) { return acceptedJWT{}, errors.New("verified again") })
	})
	if err != nil {
		t.Error(err)
	}
}

func TestCacheIsBounded(t *testing.T) {
	var cache jwtCache
	for i := range maxCachedJWTs + 1 {
		_, _ = cache.loadOrVerify(strconv.Itoa(i), acceptForAnHour)
	}
	size := 0
	for range cache.accepted.Range {
		size++
	}
	if size > maxCachedJWTs {
		t.Errorf("the cache has %d JWTs", size)
	}
}
