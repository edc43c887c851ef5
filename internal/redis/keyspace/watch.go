package keyspace

import "slices"

// Watch is the state of the keys that a client has passed to WATCH. It shows no change if a free key was locked and
// released in the meantime. The zero value has no keys.
type Watch struct{ keys []watchedKey }

type watchedKey struct {
	name     string
	token    uint64
	deadline int64
}

// Watch returns w with the current state of further keys.
func (tx *Tx) Watch(w Watch, redisKeys [][]byte) (Watch, error) {
	tx.Unchanged(w) // so that the limit on keys applies to all of them
	w.keys = slices.Clip(w.keys)
	for _, redisKey := range redisKeys {
		k, err := tx.key(redisKey, false)
		if err != nil {
			return Watch{}, err
		}
		if !k.watched {
			k.watched = true
			w.keys = append(w.keys, watchedKey{k.name, k.before.Token, k.before.Deadline})
		}
	}
	return w, nil
}

// Unchanged reports whether the watched keys still have their state. It must be the first use of tx.
func (tx *Tx) Unchanged(w Watch) bool {
	unchanged := true
	for _, watched := range w.keys {
		k := tx.add(watched.name, false)
		k.watched = true
		k.read = true
		unchanged = unchanged && k.before.Token == watched.token && k.before.Deadline == watched.deadline
	}
	return unchanged
}
