// Record writes the fence tables of a release as SQL dumps, which TestRecordedTables in fence/postgrestest loads. The
// script check runs it in that module of the release, under .ci/with-databases.
//
// Usage:
//
//	record DIRECTORY
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
)

// locks have a small and a large token, and names that a collation could confuse.
var locks = []sema.Info{
	{Name: "account/7", Token: 5},
	{Name: "Account/7", Token: 9},
	{Name: "café", Token: 1799000000000001},
}

func main() {
	dir := os.Args[1]
	must(os.MkdirAll(dir, 0o755))
	dumps := map[string][]byte{
		"postgres.sql": recordPostgres(os.Getenv("SEMA_TEST_POSTGRES")),
		"mysql.sql":    recordMySQL(os.Getenv("SEMA_TEST_MYSQL")),
		"mariadb.sql":  recordMySQL(os.Getenv("SEMA_TEST_MARIADB")),
	}
	for name, dump := range dumps {
		must(os.WriteFile(filepath.Join(dir, name), dump, 0o644))
	}
}

func recordPostgres(server string) []byte {
	db, err := sql.Open("pgx", server)
	must(err)
	execute(db, fence.Schema)
	execute(db, fence.HoldersSchema)
	advanceLocks(db)
	for _, holders := range []string{"10,8", "12,10"} { // 8 has lost the lock when 12 gets it
		must(fence.Postgres{DB: db}.AdvanceFence(context.Background(), "pool", holders))
	}

	dump, err := exec.Command("pg_dump", "--inserts", "--no-owner", server).Output()
	must(err)
	notSQL := regexp.MustCompile(`(?m)^(--.*|\\.*|)\n`) // comments, commands of psql and empty lines
	return notSQL.ReplaceAll(dump, nil)
}

func recordMySQL(server string) []byte {
	address, err := url.Parse(server)
	must(err)
	dsn := fmt.Sprintf("%s@tcp(%s)/", address.User, address.Host)
	admin, err := sql.Open("mysql", dsn)
	must(err)
	execute(admin, "CREATE DATABASE recorded")
	db, err := sql.Open("mysql", dsn+"recorded")
	must(err)
	execute(db, fence.MySQLSchema)
	advanceLocks(db)

	var table, definition, rows string
	must(db.QueryRow("SHOW CREATE TABLE sema_fence").Scan(&table, &definition))
	const values = `SELECT GROUP_CONCAT('(0x', HEX(resource), ', ', token, ', ', version, ')' ORDER BY resource) FROM sema_fence`
	must(db.QueryRow(values).Scan(&rows))
	return fmt.Appendf(nil, "%s;\nINSERT INTO sema_fence VALUES %s;\n", definition, rows)
}

func advanceLocks(db *sql.DB) {
	for _, lock := range locks {
		tx, err := db.Begin()
		must(err)
		must(fence.AdvanceLock(context.Background(), tx, lock))
		must(tx.Commit())
	}
}

func execute(db *sql.DB, statement string) {
	_, err := db.Exec(statement)
	must(err)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
