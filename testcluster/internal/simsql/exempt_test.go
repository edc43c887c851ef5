package simsql

import (
	"testing"

	"github.com/semanode/sema/fence"
)

func TestExemptMatchesOnlyWholeNames(t *testing.T) {
	for function, c := range map[string]struct{ matching, other []string }{
		"example.com/shop/store.(*Cache).load.func1": {
			matching: []string{"example.com/shop/store", "shop/store", "store", "Cache", "(*Cache).load", "Cache.load",
				"store.(*Cache).load", "example.com/shop/store.Cache.load"},
			other: []string{"example", "example.com", "example.com/shop", "op/store", "stor", "ache", "(*Cache).loa", "(*Cache).loadAll",
				"load", "other.Cache.load", "func1"},
		},
		"example.com/shop.lookUp[...]": {matching: []string{"lookUp", "shop.lookUp"}, other: []string{"look", "Up", "com/shop"}},
		"gopkg.in/migrate%2ev3.Up":     {matching: []string{"gopkg.in/migrate.v3", "Up"}, other: []string{"v3", "gopkg"}},
		"main.migrate":                 {matching: []string{"main", "migrate"}, other: []string{"migrateAll", "mai"}},
	} {
		for _, name := range c.matching {
			if !matchesName(function, name) {
				t.Errorf("%q does not match %s", name, function)
			}
		}
		for _, name := range c.other {
			if matchesName(function, name) {
				t.Errorf("%q matches %s", name, function)
			}
		}
	}
}

func TestTokenChecksDifferFromMigrations(t *testing.T) {
	for query, want := range map[string]bool{
		"INSERT INTO sema_fence AS f (resource, token) VALUES ($1, $2)":                                  true,
		"insert into\n public.sema_fence(resource, token) values ($1, $2)":                               true,
		`INSERT INTO "sema_fence" VALUES ($1, $2)`:                                                       true,
		"SELECT FROM sema_fence_holder WHERE resource = $1 AND number = $2 AND beside > 0 FOR KEY SHARE": true,
		fence.Schema:                                 false,
		fence.HoldersSchema:                          false,
		"SELECT token FROM sema_fence":               false,
		"DELETE FROM sema_fence":                     false,
		"INSERT INTO sema_fence_archive VALUES ($1)": false,
	} {
		if got := isTokenCheck(query); got != want {
			t.Errorf("isTokenCheck(%q) = %t", query, got)
		}
	}
}
