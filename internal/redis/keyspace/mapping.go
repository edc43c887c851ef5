package keyspace

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Databases is the number of databases, as in Redis's default configuration.
const Databases = 16

const (
	// databasePrefix, a number and a slash precede the keys of every database but 0.
	databasePrefix = "redis-db"
	// encodedPrefix marks an owner that holds a value in base64.
	encodedPrefix = "base64:"
	// nativePrefix marks the value of a lock that no gateway created. No client can store such a value, so none
	// can mistake a native lock for its own, even if it uses the same owner.
	nativePrefix = "sema-lock:"

	maxEncodedBytes = (sema.MaxOwnerBytes - len(encodedPrefix)) * 3 / 4

	// maxTTL is the longest TTL that is stored. A lock with a longer one gets no TTL, so that it never ends early.
	maxTTL = 100 * 365 * 24 * time.Hour
)

// lockName returns the name of the lock for a key.
func lockName(db int, key []byte) (string, error) {
	name := string(key)
	if db != 0 {
		name = databasePrefix + strconv.Itoa(db) + "/" + name
	} else if rest, ok := strings.CutPrefix(name, databasePrefix); ok {
		if number, _, ok := strings.Cut(rest, "/"); ok {
			if n, ok := ParseInt([]byte(number)); ok && n > 0 && n < Databases {
				return "", fmt.Errorf("keys that start with %s%d/ are reserved for database %[2]d: use SELECT", databasePrefix, n)
			}
		}
	}
	if sema.ValidateName(name) != nil {
		return "", fmt.Errorf("invalid key: a lock name must be 1 to %d bytes of UTF-8 without control characters",
			sema.MaxNameBytes-(len(name)-len(key)))
	}
	return name, nil
}

// ownerOf returns the owner that stores a value. Different values have different owners.
func ownerOf(value []byte) (string, error) {
	text := string(value)
	switch {
	case strings.HasPrefix(text, nativePrefix):
		return "", fmt.Errorf("values that start with %s are reserved for native Sema locks", nativePrefix)
	case !strings.HasPrefix(text, encodedPrefix) && sema.ValidateOwner(text) == nil:
		return text, nil
	case len(value) <= maxEncodedBytes:
		return encodedPrefix + base64.RawStdEncoding.EncodeToString(value), nil
	}
	return "", fmt.Errorf("value is too long: the owner of a lock is at most %d bytes of text or %d bytes of binary data",
		sema.MaxOwnerBytes, maxEncodedBytes)
}

// valueOf returns the value of a held key.
func valueOf(state wire.KeyState) string {
	switch {
	case state.Token == wire.ReservedToken:
		return nativePrefix // a swap confirms only the token, which here does not identify an owner
	case state.Native:
		return nativePrefix + state.Owner
	}
	if encoded, ok := strings.CutPrefix(state.Owner, encodedPrefix); ok {
		if value, err := base64.RawStdEncoding.DecodeString(encoded); err == nil {
			return string(value)
		}
	}
	return state.Owner
}

// ttlOf converts a positive number of milliseconds to a TTL.
func ttlOf(ms int64) time.Duration {
	if ms > maxTTL.Milliseconds() {
		return wire.NoTTL
	}
	return time.Duration(ms) * time.Millisecond
}

// ParseInt parses a decimal integer as Redis does: without a plus sign, spaces or leading zeros.
func ParseInt(arg []byte) (int64, bool) {
	n, err := strconv.ParseInt(string(arg), 10, 64)
	var canonical [20]byte
	return n, err == nil && string(strconv.AppendInt(canonical[:0], n, 10)) == string(arg)
}
