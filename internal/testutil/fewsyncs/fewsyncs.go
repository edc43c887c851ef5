// Package fewsyncs saves syncs in tests that start many nodes and never cut the power. On a Mac, a sync can take 18 ms,
// and most syncs of a short-lived node are those of BoltDB.
//
// A node must have no option that skips a sync, so this package reaches its database through reflection.
package fewsyncs

import (
	"reflect"
	"runtime"

	"go.etcd.io/bbolt"

	"github.com/semanode/sema/internal/server/host"
)

// Apply makes a node on h write BoltDB without syncs. Such a node ignores the free space of its disk.
//
// Apply does nothing on Linux, where syncs are fast, and where tests cut the power and fill the disk.
func Apply(h *host.Host) {
	if runtime.GOOS != "linux" {
		h.WrapDisk = stopSyncing
	}
}

// stopSyncing turns off the syncs of the database in an open data directory.
func stopSyncing(disk host.Disk) host.Disk {
	db := database(disk)
	tx, err := db.Begin(true) // excludes the writers, which read NoSync
	if err != nil {
		panic(err)
	}
	db.NoSync = true
	if err := tx.Rollback(); err != nil {
		panic(err)
	}
	return disk
}

// database returns the database of an open data directory.
func database(disk host.Disk) *bbolt.DB {
	field := reflect.ValueOf(disk)
	for _, name := range []string{"bolt", "BoltStore", "conn"} {
		field = field.Elem().FieldByName(name)
	}
	if field.Type() != reflect.TypeFor[*bbolt.DB]() {
		panic("fewsyncs: the database has the type " + field.Type().String())
	}
	return (*bbolt.DB)(field.UnsafePointer())
}
