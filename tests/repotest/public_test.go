package repotest

import (
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// packagesForUsers are the directories of the public Go API.
var packagesForUsers = []string{".", "client", "cluster", "fence", "semaslog", "sematest", "testcluster", "transport/tlsfiles"}

// Any other package that a program can import begins its comment with a warning.
func TestImportablePackagesAreForUsersOrWarn(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	exempt := regexp.MustCompile(`_test\.go$|(^|/)internal/|^(tests|examples)/`)
	warns := map[string]bool{} // by directory
	walk(t, func(name string) {
		if path.Ext(name) != ".go" || exempt.MatchString(name) {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if file.Name.Name == "main" {
			return
		}
		dir := path.Dir(name)
		warning := "Package " + file.Name.Name + " is not meant for applications"
		warns[dir] = warns[dir] || strings.HasPrefix(file.Doc.Text(), warning)
	})
	for dir, warned := range warns {
		if forUsers := slices.Contains(packagesForUsers, dir); forUsers == warned {
			t.Errorf(`%s must either be in packagesForUsers, or begin its comment with "Package NAME is not meant for applications"`, dir)
		}
	}
}
