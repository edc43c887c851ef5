package simsql

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// plainName removes what users need not write from the name of a function. The runtime escapes dots in the last element of
// an import path.
var plainName = strings.NewReplacer("(*", "", "(", "", ")", "", "[...]", "", "%2e", ".").Replace

// matchesName reports whether name is the whole name of a function, of the function that encloses it, or of its receiver or
// package. function is in the form of [runtime.Frame]. name may omit the start of the import path, or all of it.
func matchesName(function, name string) bool {
	name = plainName(name)
	startsWithName := func(text string) bool {
		rest, found := strings.CutPrefix(plainName(text), name)
		endsAtBoundary := rest == "" || rest[0] == '.'
		return found && endsAtBoundary && !strings.Contains(rest, "/")
	}
	for {
		if startsWithName(function) {
			return true
		}
		_, shorter, hasDirectory := strings.Cut(function, "/")
		if !hasDirectory {
			break
		}
		function = shorter
	}
	_, withoutPackage, _ := strings.Cut(function, ".")
	return startsWithName(withoutPackage)
}

var (
	usesFenceTables = regexp.MustCompile(`(?i)\bINSERT\s+INTO\s+\S*sema_fence\b|\bsema_fence_holder\b[^;]*\bFOR\s+KEY\s+SHARE\b`).MatchString
	changesSchema   = regexp.MustCompile(`(?i)\bCREATE\s`).MatchString
)

// isTokenCheck reports whether query checks a token in the tables of package fence. A migration may define such a check.
func isTokenCheck(query string) bool { return usesFenceTables(query) && !changesSchema(query) }

// admitExempt records an exempt statement. It fails the simulation if that is a token check.
func (c *conn) admitExempt(s *statement) error {
	if isTokenCheck(s.query) {
		err := fmt.Errorf("testcluster: SimulateOptions.Exempt: %q includes the token check in %q: "+
			"a fenced transaction cannot be exempt, because it would not be tested: name a function that does not reach it", s.exemptBy, s.name)
		c.process.Fail(err)
		return err
	}
	db := c.db
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.exempted == nil {
		db.exempted = map[string]map[string]bool{}
	}
	if db.exempted[s.exemptBy] == nil {
		db.exempted[s.exemptBy] = map[string]bool{}
	}
	db.exempted[s.exemptBy][s.name] = true
	return nil
}

// Exempted returns the sorted names of the statements that an element of db.Exempt has exempted.
func (db *Database) Exempted(name string) []string {
	db.mu.Lock()
	defer db.mu.Unlock()
	return slices.Sorted(maps.Keys(db.exempted[name]))
}
