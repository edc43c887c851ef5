package access_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// The parts of a file with two subjects.
const (
	issuerURL         = "https://a.example"
	oneIssuer         = "issuers:\n  - name: cloud\n    url: " + issuerURL + "\n    audience: sema\n    keys: " + issuerURL + "/keys\n"
	apiSubject        = "    jwt:\n      - issuer: cloud\n        subject: ns:api\n"
	apiIdentity       = "  - name: api\n" + apiSubject
	webIdentity       = "  - {name: web, jwt: [{issuer: cloud, subject: \"ns:web\"}]}\n"
	subjectIdentities = "identities:\n" + apiIdentity + webIdentity
	subjectRules      = "rules:\n  - {who: [api, web], rights: [admin]}\n"
	subjectFile       = oneIssuer + subjectIdentities + subjectRules
)

func revokedSubjects(p *access.Policy) string {
	var names []string
	for _, name := range []string{"api", "web"} {
		if !p.HasSubject(issuerURL, "ns:"+name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func TestRejectedFileRevokesDeletedSubjects(t *testing.T) {
	const otherIssuer = "issuers:\n  - {name: other, url: b, audience: sema, keys: \"https://b.example\"}\n"
	for name, tc := range map[string]struct {
		edits   []string // pairs of old and new text
		revoked string
	}{
		"identity that a rule names":    {[]string{apiIdentity, ""}, "api"},
		"jwt":                           {[]string{apiSubject, ""}, "api"},
		"line of the subject":           {[]string{"        subject: ns:api\n", ""}, "api"},
		"subject except for its key":    {[]string{"ns:api", ""}, "api"},
		"subject except for its quotes": {[]string{"ns:web", ""}, "web"},
		"subject moved to an issuer":    {[]string{"issuers:\n", otherIssuer, "{issuer: cloud", "{issuer: other", "[api,", "[typo,"}, "web"},
		"subject replaced":              {[]string{"ns:web", "ns:new", "[api,", "[typo,"}, "web"},
		"issuer renamed":                {[]string{"cloud", "renamed", "[api,", "[typo,"}, ""},
		"issuer misspelled":             {[]string{"- issuer: cloud", "- issuer: clod"}, ""},
		"issuer deleted":                {[]string{oneIssuer, ""}, "api web"},
		"issuer except for its dash":    {[]string{oneIssuer, "issuers:\n  -\n"}, "api web"},
		"issuer replaced":               {[]string{oneIssuer, otherIssuer}, "api web"},
		"issuer renamed in one place":   {[]string{"name: cloud", "name: renamed"}, ""},
		"issuer without its audience":   {[]string{"audience: sema", "audience:"}, ""},
		"deletion and an empty url":     {[]string{apiIdentity, "", "url: " + issuerURL, "url:"}, "api"},
		"issuer without its url":        {[]string{"url: " + issuerURL, "url:"}, ""},
		"all values of a template":      {[]string{"ns:api", "", "ns:web", ""}, ""},
		"deletion and a typo":           {[]string{apiIdentity, "", "audience", "audienc"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "access.yaml")
				write(t, file, subjectFile)
				c, _ := open(t, file, time.Hour)
				write(t, file, strings.NewReplacer(tc.edits...).Replace(subjectFile))
				if c.Reload() == nil {
					t.Fatal("the file was accepted")
				}
				if got := revokedSubjects(c.Policy()); got != tc.revoked {
					t.Errorf("revoked %q, want %q", got, tc.revoked)
				}
				if c.Policy().HasSubject(issuerURL, "ns:new") {
					t.Error("a subject of the rejected file is accepted")
				}
			})
		})
	}
}

// One service account often has the same subject in two Kubernetes clusters.
func TestRevocationDistinguishesIssuersOfOneSubject(t *testing.T) {
	const (
		staging     = "  - {name: staging, url: b, audience: sema, keys: \"https://b.example\"}\n"
		stagingLine = "      - {issuer: staging, subject: \"ns:api\"}\n"
		cloudLine   = "      - issuer: cloud\n        subject: ns:api\n"
		file        = oneIssuer + staging + "identities:\n" + apiIdentity + stagingLine + webIdentity + subjectRules
	)
	for name, tc := range map[string]struct {
		edits          []string
		cloud, staging bool // whether the subject remains
	}{
		"an issuer":                         {[]string{staging, ""}, true, false},
		"an issuer and the other's subject": {[]string{staging, "", cloudLine, ""}, false, false},
		"an issuer, beside an empty value":  {[]string{staging, "", "audience: sema\n", "audience:\n"}, true, false},
		"an issuer, beside a typo":          {[]string{staging, "", "- issuer: cloud", "- issuer: clod"}, true, false},
	} {
		p := access.AfterRejection(parse(t, file), strings.NewReplacer(tc.edits...).Replace(file))
		if cloud, staging := p.HasSubject(issuerURL, "ns:api"), p.HasSubject("b", "ns:api"); cloud != tc.cloud || staging != tc.staging {
			t.Errorf("after the deletion of %s, the subject remains: %v and %v, want %v and %v", name, cloud, staging, tc.cloud, tc.staging)
		}
	}
}

func TestTypoOrTruncationRevokesNoSubject(t *testing.T) {
	testutil.Slow(t)
	for _, text := range []string{subjectFile, subjectIdentities + subjectRules + oneIssuer, subjectRules + oneIssuer + subjectIdentities} {
		policy := parse(t, text)
		for _, damaged := range damagedCopies(text) {
			if got := revokedSubjects(access.AfterRejection(policy, damaged)); got != "" {
				t.Errorf("%s is locked out by:\n%s", got, damaged)
			}
		}
	}
}

func TestDeletionRevokesInAnyOrderOfSections(t *testing.T) {
	sections := []string{oneIssuer, subjectIdentities, subjectRules}
	for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		text := sections[order[0]] + sections[order[1]] + sections[order[2]]
		for deleted, want := range map[string]string{apiIdentity: "api", webIdentity: "web", oneIssuer: "api web"} {
			file := strings.Replace(text, deleted, "", 1)
			if got := revokedSubjects(access.AfterRejection(parse(t, text), file)); got != want {
				t.Errorf("revoked %q, want %q, with:\n%s", got, want, file)
			}
		}
	}
}

func TestUnlikelySubjectIsLiteralAndCausesWarning(t *testing.T) {
	for subject, warns := range map[string]bool{
		"repo:acme/*": true, "“ns:web”": true, "‘ns:web’": true, "ns:web\u00a0": true, "ns:\u200bweb": true, "ns:web ": true,
		"ref:größe": false, "CN=O'Brien, O=Acme": false,
	} {
		p := parse(t, strings.Replace(subjectFile, "ns:web", subject, 1))
		got := strings.Join(p.Warnings(), "\n")
		if (got != "") != warns || (warns && !strings.HasPrefix(got, fmt.Sprintf("line 11: %q is a literal subject", subject))) {
			t.Errorf("%q: got the warning %q", subject, got)
		}
		if !p.HasSubject(issuerURL, subject) || p.HasSubject(issuerURL, "ns:web") {
			t.Errorf("%q is not a literal subject", subject)
		}
	}
}
