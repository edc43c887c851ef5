package access_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

func TestOpenAllowsOnlyUndefinedNames(t *testing.T) {
	var manyNames strings.Builder
	for i := range 200 { // more than are reported
		fmt.Fprintf(&manyNames, "  - {who: [gone%d], rights: [admin]}\n", i)
	}
	for name, tc := range map[string]struct {
		file  string
		opens bool
	}{
		"identity in a rule":     {edited(billingIdentity, ""), true},
		"identity in a group":    {edited(jobsIdentity, ""), true},
		"group":                  {edited(allGroups, ""), true},
		"issuer":                 {edited(jobsIdentity, jobsIdentity+apiIdentity), true},
		"many names":             {completeFile + manyNames.String(), true},
		"error after many names": {completeFile + manyNames.String() + "  - {who: [shop, shop], rights: [admin]}\n", false},
		"empty name":             {edited("[billing,", `["",`), false},
		"placeholder":            {edited("[billing,", `["${APP}",`), false},
		"empty hash":             {edited(jobsIdentity, "", billingHash, `""`), false},
		"empty limits":           {edited(billingIdentity, "") + "limits:\n", false},
		"no identities":          {edited(allIdentities, "identities:\n"), false},
		"typo":                   {edited(billingIdentity, "", "rights", "right"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "access.yaml")
				write(t, file, tc.file)
				for _, allow := range []bool{false, true} {
					c, err := access.Open(access.Config{File: file, AllowUndefinedNames: allow})
					if (err == nil) != (allow && tc.opens) {
						t.Errorf("AllowUndefinedNames = %v: got the error %v", allow, err)
					}
					if err == nil {
						c.Close()
					}
				}
			})
		})
	}
}

func TestUndefinedNamesStayRejectedAfterOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "access.yaml")
		write(t, file, edited(billingIdentity, apiIdentity))
		logged := new(log)
		c, err := access.Open(access.Config{File: file, AllowUndefinedNames: true, Logger: hclog.New(&hclog.LoggerOptions{Output: logged})})
		testutil.Must(t, err)
		defer c.Close()
		want := func(step, revoked string, rejected bool) {
			t.Helper()
			if got := lockedOut(c.Policy()); got != revoked || c.Rejected() != rejected {
				t.Errorf("%s: %q is locked out and Rejected = %v, want %q and %v", step, got, c.Rejected(), revoked, rejected)
			}
		}
		want("after Open", "billing", true)
		pass(2 * access.DefaultEvery)
		want("after a reload", "billing", true)
		if lines := logged.take(); len(lines) != 1 || !strings.Contains(lines[0], "starting without its undefined names") {
			t.Errorf("got the log %q, want one line about the undefined names", lines)
		}

		write(t, file, edited(billingIdentity, "", shopIdentity, ""))
		pass(2 * access.DefaultEvery)
		want("after another deletion", "billing shop", true)
		write(t, file, completeFile)
		pass(2 * access.DefaultEvery)
		want("after the correction", "", false)
	})
}
