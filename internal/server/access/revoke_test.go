package access_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

var billingToken, shopToken = access.NewToken(), access.NewToken()

// The parts of a file with three credentials.
var (
	billingHash     = billingToken.Hash().String()
	billingIdentity = "  - name: billing\n    tokens:\n      - " + billingHash + "\n"
	jobsIdentity    = "  - name: jobs\n    certificate:\n      cn: [jobs]\n"
	shopIdentity    = `  - {name: shop, tokens: ["` + shopToken.Hash().String() + "\"]}\n"
	allIdentities   = "identities:\n" + billingIdentity + jobsIdentity + shopIdentity
	allGroups       = "groups:\n  services:\n    - jobs\n"
	allRules        = "rules:\n  - {who: [billing, services, shop], rights: [admin]}\n"
	completeFile    = allIdentities + allGroups + allRules
)

// lockedOut returns the identities of completeFile whose credential is not accepted as theirs.
func lockedOut(p *access.Policy) string {
	billing, _ := p.ByToken(string(billingToken))
	jobs, _ := p.ByCertificate(&x509.Certificate{Subject: pkix.Name{CommonName: "jobs"}})
	shop, _ := p.ByToken(string(shopToken))
	var names []string
	for name, id := range map[string]*access.Identity{"billing": billing, "jobs": jobs, "shop": shop} {
		if id == nil || id.Name() != name || !id.Has(access.Admin, "") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// edited returns completeFile after replacing pairs of old and new text.
func edited(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(completeFile) }

func TestRejectedFileRevokesDeletedCredentials(t *testing.T) {
	billingTokens := "    tokens:\n      - " + billingHash + "\n"
	for name, tc := range map[string]struct{ file, revoked string }{
		"identity that a rule names":   {edited(billingIdentity, ""), "billing"},
		"identity that a group names":  {edited(jobsIdentity, ""), "jobs"},
		"last identity":                {edited(shopIdentity, ""), "shop"},
		"all identities":               {edited(allIdentities, "identities:\n"), ""},
		"all values of a template":     {edited(billingHash, `""`, shopToken.Hash().String(), "", "[jobs]", `[""]`), ""},
		"two identities":               {edited(billingIdentity, "", shopIdentity, ""), "billing shop"},
		"identity except for its dash": {edited(billingIdentity, "  -\n"), "billing"},
		"identity and its membership":  {edited(jobsIdentity, "", "    - jobs\n", ""), "jobs"},
		"identity and its group":       {edited(jobsIdentity, "", allGroups, "groups:\n"), "jobs"},
		"tokens":                       {edited(billingTokens, ""), "billing"},
		"tokens commented out":         {edited(billingTokens, "  # tokens: ["+billingHash+"]\n"), "billing"},
		"hash except for its dash":     {edited(billingHash, ""), "billing"},
		"hash except for its quotes":   {edited(shopToken.Hash().String(), ""), "shop"},
		"certificate name":             {edited("      cn: [jobs]\n", ""), "jobs"},
		"rules first":                  {allRules + "identities:\n" + jobsIdentity + shopIdentity + allGroups, "billing"},
		"identities last":              {allRules + allGroups + "identities:\n" + jobsIdentity + shopIdentity, "billing"},
		"last identity of the file":    {allRules + allGroups + "identities:\n" + billingIdentity + jobsIdentity, "shop"},
		"token moved to an identity":   {edited(billingIdentity, "", "tokens: [", "tokens: ["+billingHash+", "), ""},
		"rule misspells an identity":   {edited("[billing,", "[biling,"), ""},
		"second list of identities":    {"identities:\n  - {name: new, tokens: []}\n" + completeFile, ""},
		"deletion and a typo":          {edited(billingIdentity, "", "rights", "right"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "access.yaml")
				write(t, file, completeFile)
				c, log := open(t, file, time.Hour)
				changes := 0
				c.OnChange(func() { changes++ })
				write(t, file, tc.file)
				for range 2 {
					if c.Reload() == nil || !c.Rejected() {
						t.Fatal("the file was accepted")
					}
				}
				if got := lockedOut(c.Policy()); got != tc.revoked {
					t.Errorf("revoked %q, want %q", got, tc.revoked)
				}
				want := min(len(tc.revoked), 1)
				if logged := strings.Count(strings.Join(log.take(), "\n"), "revoked the credentials"); changes != want || logged != want {
					t.Errorf("got %d notifications and %d log lines, want %d of each", changes, logged, want)
				}
				write(t, file, completeFile)
				testutil.Must(t, c.Reload())
				if got := lockedOut(c.Policy()); got != "" {
					t.Errorf("the original file does not admit %q again", got)
				}
			})
		})
	}
}

func TestRejectedFileRevokesItsOnlyIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rules = "rules:\n  - {who: [billing], rights: [admin]}\n"
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, "identities:\n"+billingIdentity+rules)
		c, _ := open(t, file, time.Hour)
		write(t, file, "identities:\n"+rules)
		if c.Reload() == nil {
			t.Fatal("the file was accepted")
		}
		if _, err := c.Policy().ByToken(string(billingToken)); err == nil {
			t.Error("the deleted token still works")
		}
	})
}

func TestRejectedFileAddsNoCredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, completeFile)
		c, _ := open(t, file, time.Hour)
		added := access.NewToken()
		write(t, file, edited(billingHash, added.Hash().String(), jobsIdentity, ""))
		if c.Reload() == nil {
			t.Fatal("the file was accepted")
		}
		if _, err := c.Policy().ByToken(string(added)); err == nil {
			t.Error("a token of the rejected file is accepted")
		}
	})
}

// damagedCopies returns every copy of text that lacks, gains or changes one character. It omits "#", which turns a line
// into a comment on purpose. If text ends with its rules, it also returns every truncation. Other truncations can equal a
// deletion.
func damagedCopies(text string) (copies []string) {
	endsWithRules := strings.HasSuffix(text, "rights: [admin]}\n")
	for i := range len(text) {
		if endsWithRules {
			copies = append(copies, text[:i])
		}
		copies = append(copies, text[:i]+text[i+1:])
		for _, c := range "x \n\t-:,[]{}\"'~" {
			copies = append(copies, text[:i]+string(c)+text[i:], text[:i]+string(c)+text[i+1:])
		}
	}
	return copies
}

func TestTypoOrTruncationRevokesNothing(t *testing.T) {
	testutil.Slow(t)
	for _, text := range []string{completeFile, allGroups + allRules + allIdentities, allRules + allIdentities + allGroups} {
		policy, err := access.Parse([]byte(text))
		testutil.Must(t, err)
		for _, damaged := range damagedCopies(text) {
			if got := lockedOut(access.AfterRejection(policy, damaged)); got != "" {
				t.Errorf("%s is locked out by:\n%s", got, damaged)
			}
		}
	}
}
