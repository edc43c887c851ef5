//go:build unix

package postgrestest_test

import (
	"database/sql"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// TestRecordedTables loads the tables that released code has created and written, and checks that they still reject
// stale holders. The program in tests/compat/testdata/fence wrote the dumps, as testdata/RELEASE/SERVER.sql. The releases
// from aff331e to 30285387 have none, because they created the same tables as the one after them.
func TestRecordedTables(t *testing.T) {
	releases, err := os.ReadFile("../../tests/compat/releases.txt")
	testutil.Must(t, err)
	commits := strings.Fields(string(releases))
	if _, err := os.Stat(path.Join("testdata", commits[len(commits)-1])); err != nil {
		t.Errorf(`the previous release has no dumps; run "tests/compat/check record": %v`, err)
	}

	testdata := os.DirFS("testdata")
	testutil.Must(t, fs.WalkDir(testdata, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		dump, err := fs.ReadFile(testdata, file)
		testutil.Must(t, err)
		// A program may run the schema at each start, or never again.
		t.Run(file+"/as recorded", func(t *testing.T) {
			checkRecordedTables(load(t, path.Base(file), string(dump)), string(dump))
		})
		t.Run(file+"/after the schema", func(t *testing.T) {
			db := load(t, path.Base(file), string(dump))
			if db.mysql {
				db.must(fence.MySQLSchema)
			} else {
				db.must(fence.Schema)
				db.must(fence.HoldersSchema)
			}
			checkRecordedTables(db, string(dump))
		})
		return nil
	}))
}

// load returns a new database with the contents of a dump, on the server that the dump's name selects.
func load(t *testing.T, name, dump string) (db database) {
	t.Helper()
	switch name {
	case "postgres.sql":
		db = openEmpty(t)
		loader := connect(t, "pgx", db.dsn) // the dump changes the settings of its session
		changed(t, loader, dump)
		return db
	case "mysql.sql":
		db = openMySQL(t, "SEMA_TEST_MYSQL")
	case "mariadb.sql":
		db = openMySQL(t, "SEMA_TEST_MARIADB")
	default:
		t.Fatalf("no test reads a file with the name %s", name)
	}
	db.with("multiStatements=true").must("DROP TABLE sema_fence;" + dump)
	return db
}

func checkRecordedTables(db database, dump string) {
	t := db.t
	t.Helper()
	for name, token := range map[string]uint64{"account/7": 5, "Account/7": 9, "café": 1799000000000001} {
		for _, c := range []struct {
			token uint64
			want  error
		}{{token - 1, fence.ErrStale}, {token, nil}, {token + 1, nil}, {token, fence.ErrStale}} {
			wantErr(t, fmt.Sprintf("token %d for %s", c.token, name), db.commitToken(lockOf(c.token, name)), c.want)
		}
	}

	if !strings.Contains(dump, "sema_fence_holder") {
		return
	}
	for _, c := range []struct {
		holders string
		want    error
	}{{"8", fence.ErrStale}, {"10,8", nil}, {"12,10", nil}, {"13,12", nil}, {"10,8", fence.ErrStale}, {"12,10", nil}} {
		wantErr(t, "the fence "+c.holders, db.commitFence("pool", c.holders), c.want)
	}
	// The recorded trigger ends the fences of shared holders when an exclusive holder writes.
	wantErr(t, "an exclusive holder", db.commitToken(lockOf(14, "pool")), nil)
	wantErr(t, "a shared holder after the exclusive one", db.commitFence("pool", "13,12"), fence.ErrStale)
}

// commitFence commits an empty transaction of a shared holder.
func (db database) commitFence(resource, holders string) error {
	ctx := db.t.Context()
	if err := (fence.Postgres{DB: db.DB}).AdvanceFence(ctx, resource, holders); err != nil {
		return err
	}
	return db.transact(func(tx *sql.Tx) error { return fence.Enter(ctx, tx, resource, holders) })
}
