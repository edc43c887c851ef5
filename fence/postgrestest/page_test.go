//go:build unix

package postgrestest_test

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

const (
	exclusivePage = "docs/guides/fencing.md"
	detailsPage   = "docs/guides/fencing-details.md"
	sharedPage    = "docs/guides/fencing-shared.md"
)

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	testutil.Must(t, err)
	return string(text)
}

func squeeze(s string) string { return strings.Join(strings.Fields(s), " ") }

// codeBlocks returns a page's code blocks in one language.
func codeBlocks(t *testing.T, page, language string) (blocks []string) {
	t.Helper()
	pattern := regexp.MustCompile("(?s)```" + language + "\n(.*?)```")
	for _, match := range pattern.FindAllStringSubmatch(readPage(t, page), -1) {
		blocks = append(blocks, strings.TrimSpace(match[1]))
	}
	return blocks
}

// pageStatements returns the SQL statements of a page, in order.
func pageStatements(t *testing.T, page string) (statements []string) {
	t.Helper()
	for _, block := range codeBlocks(t, page, "sql") {
		for statement := range strings.SplitSeq(block, ";\n") {
			statements = append(statements, strings.TrimSpace(statement))
		}
	}
	return statements
}

// statement returns the first documented statement for exclusive locks that contains the text.
func statement(t *testing.T, text string) string {
	t.Helper()
	for _, s := range append(pageStatements(t, exclusivePage), pageStatements(t, detailsPage)...) {
		if strings.Contains(s, text) {
			return s
		}
	}
	t.Fatalf("%s and %s have no statement with %q", exclusivePage, detailsPage, text)
	return ""
}

// inlineStatement returns the first code span in a section of a page that starts with the keyword.
func inlineStatement(t *testing.T, page, heading, keyword string) string {
	t.Helper()
	_, rest, _ := strings.Cut(readPage(t, page), "# "+heading+"\n")
	section, _, _ := strings.Cut(rest, "\n#")
	match := regexp.MustCompile("`(" + keyword + " [^`]+)`").FindStringSubmatch(section)
	if match == nil {
		t.Fatalf("%s has no %s statement under %q", page, keyword, heading)
	}
	return match[1]
}

// A style is a way in which drivers pass parameters. It returns the query and the arguments that reach the server.
type style func(query string, args ...any) (string, []any)

var styles = map[string]style{"bound": bound, "literals": literals, "typed": typed}

var placeholder = regexp.MustCompile(`\$\d|\?`)

// replaceParameters replaces each placeholder by the result of replace for its argument.
func replaceParameters(query string, args []any, replace func(arg any) string) string {
	position := 0
	return placeholder.ReplaceAllStringFunc(query, func(match string) string {
		position++
		if match == "?" {
			return replace(args[position-1])
		}
		return replace(args[match[1]-'1'])
	})
}

// bound lets the server infer the types, as pgx, asyncpg and node-postgres do.
func bound(query string, args ...any) (string, []any) { return query, args }

// literals inserts the values into the text, as psycopg 2, PyMySQL and mysql2 do.
func literals(query string, args ...any) (string, []any) {
	return replaceParameters(query, args, func(arg any) string {
		if text, ok := arg.(string); ok {
			return "'" + strings.ReplaceAll(text, "'", "''") + "'"
		}
		return fmt.Sprint(arg)
	}), nil
}

// typed sends each occurrence as a separate parameter with a declared type, as JDBC does. In MySQL, bound
// parameters always have that form.
func typed(query string, args ...any) (string, []any) {
	if strings.Contains(query, "?") {
		return query, args
	}
	var sent []any
	query = replaceParameters(query, args, func(arg any) string {
		sent = append(sent, arg)
		parameter := "$" + strconv.Itoa(len(sent))
		if _, ok := arg.(string); ok {
			return "CAST(" + parameter + " AS varchar)"
		}
		return "CAST(" + parameter + " AS bigint)"
	})
	return query, sent
}

// A pageStep describes how to run one statement of a page.
type pageStep struct {
	prefix string // the start of the statement
	mysql  bool
	before string // prepares the tables
	args   []any
	rows   int64 // the number of rows that it changes, or returns in PostgreSQL
}

// Every statement of the fencing guides works however the driver passes its parameters.
func TestRecipeStatementsWorkWithEveryDriver(t *testing.T) {
	const name = "7265706f7274"
	holdersSchema := readPage(t, "examples/fencing/holders.sql")
	pages := map[string][]pageStep{
		exclusivePage: {
			{prefix: "CREATE TABLE IF NOT EXISTS sema_fence"},
		},
		detailsPage: {
			{prefix: "CREATE TABLE IF NOT EXISTS sema_fence", mysql: true},
			{prefix: "SET LOCAL", before: statement(t, "CREATE TABLE IF NOT EXISTS sema_fence")},
			{prefix: "INSERT INTO sema_fence AS f", args: []any{"report", 5}, rows: 1},
			{prefix: "INSERT INTO sema_fence (", mysql: true, args: []any{name, 5}, rows: 1},
			{prefix: "SELECT token, version", mysql: true, args: []any{name}},
			{prefix: "SELECT version", mysql: true, args: []any{name}},
			{prefix: "UPDATE sema_fence", mysql: true, args: []any{5, name}, rows: 1},
			{prefix: "CREATE TABLE report"},
			{prefix: "UPDATE report SET token", before: "INSERT INTO report VALUES (7, '', 1)", args: []any{5, 7}, rows: 1},
			{prefix: "UPDATE report SET body", args: []any{"it's", 5, 7}, rows: 1},
			{prefix: "INSERT INTO report", args: []any{6, 7}, rows: 1},
			{prefix: "INSERT INTO report", args: []any{"it's", 6, 7}, rows: 1},
		},
		sharedPage: {
			{prefix: "CREATE TABLE report"},
			{prefix: "UPDATE report", before: "INSERT INTO report VALUES (7, '', '{6,5}')", args: []any{"it's", "{5,4}", 7}, rows: 1},
			{prefix: "INSERT INTO report", args: []any{"it's", "{5,4}", 7}, rows: 1},
			{prefix: "SELECT beside", before: holdersSchema + ";INSERT INTO sema_fence VALUES ('report', 4)", args: []any{"report", 4}, rows: 1},
			{prefix: "UPDATE sema_fence_holder", args: []any{"report", "{6,5}"}, rows: 1},
			{prefix: "WITH newest", args: []any{"report", "{6,5}"}, rows: 2},
			{prefix: "SET LOCAL"},
			{prefix: "SELECT FROM sema_fence_holder", args: []any{"report", 5}, rows: 1},
			{prefix: "ALTER TABLE", before: "DROP TABLE report;" + reports},
			{prefix: "UPDATE report", before: "INSERT INTO report VALUES (7, '', 6, '{6,5}')", args: []any{"it's", "{5,4}", 7}, rows: 1},
		},
	}
	for styleName, pass := range styles {
		t.Run(styleName, func(t *testing.T) {
			for page, steps := range pages {
				runPage(openEmpty(t), page, steps, pass)
			}
			eachMySQL(t, func(t *testing.T, db database) {
				db.must("DROP TABLE sema_fence")
				runPage(db, detailsPage, pages[detailsPage], pass)
			})
		})
	}
}

// runPage runs the statements of a page that are for this kind of database.
func runPage(db database, page string, steps []pageStep, pass style) {
	t := db.t
	t.Helper()
	statements := pageStatements(t, page)
	if len(statements) != len(steps) {
		t.Fatalf("%s has %d statements, but the test has %d", page, len(statements), len(steps))
	}
	for i, step := range steps {
		if !strings.HasPrefix(statements[i], step.prefix) {
			t.Fatalf("statement %d of %s does not start with %q:\n%s", i+1, page, step.prefix, statements[i])
		}
		if step.mysql != db.mysql {
			continue
		}
		if step.before != "" {
			db.must(step.before)
		}
		query, args := pass(statements[i], step.args...)
		wantRows(t, query, db.must(query, args...), step.rows)
	}
}
