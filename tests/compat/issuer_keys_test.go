package compat_test

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/jwttest"
)

// recordedIssuerKeys is the data directory of a node that has saved the keys of an issuer. issuer.json is a [recordedIssuer].
var recordedIssuerKeys = recording{[]string{"issuer-keys.tar.gz", "issuer.json"}, checkIssuerKeys}

// recordedIssuer describes an issuer that no longer exists.
type recordedIssuer struct {
	KeysURL string // saved keys apply only to their address
	JWT     string // has expired, except in virtual time
}

// accessFile returns an access file that admits the issuer's JWTs.
func (i recordedIssuer) accessFile(t *testing.T, caFile string) string {
	file := filepath.Join(t.TempDir(), "access.yaml")
	write(t, file, strings.Replace(jwttest.Issuers(i.KeysURL), "keys:", fmt.Sprintf("ca-file: %q, keys:", caFile), 1)+
		"identities: [{name: billing, "+jwttest.Subjects+"}]\n"+
		`rules: [{who: [billing], names: [""], rights: [read, acquire]}]`+"\n")
	return file
}

// recordIssuerKeys writes the files of [recordedIssuerKeys].
func recordIssuerKeys(t *testing.T) {
	t.Helper()
	key := jwttest.NewKey("recorded")
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, jwttest.KeySet(key)) }))
	defer server.Close()
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	write(t, caFile, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	issuer := recordedIssuer{KeysURL: server.URL, JWT: key.Sign(nil)}

	n := newOldNode(t, "n1")
	n.serve("--peers", "n1="+n.raft, "--access-file", issuer.accessFile(t, caFile))
	testutil.Until(t, "the node has saved the keys", func() bool {
		saved, _ := filepath.Glob(filepath.Join(n.dir, "issuer-keys", "*.json")) // the pattern is valid
		return len(saved) > 0
	})
	n.pack("issuer-keys")
	text, err := json.MarshalIndent(issuer, "", "  ")
	testutil.Must(t, err)
	write(t, previous.testdata("issuer.json"), string(text)+"\n")
}

// checkIssuerKeys checks that a node accepts the recorded JWT. Without its CA file, the node sends no request for keys.
func checkIssuerKeys(t *testing.T, r release) {
	var issuer recordedIssuer
	testutil.Must(t, json.Unmarshal([]byte(readText(t, r.testdata("issuer.json"))), &issuer))
	cfg := cluster.Config{ID: "n1", DataDir: unpack(t, r, "issuer-keys.tar.gz"), Namespace: recordedNamespace,
		AccessFile: issuer.accessFile(t, filepath.Join(t.TempDir(), "missing.pem")), InsecureTokens: true}
	synctest.Test(t, func(t *testing.T) {
		_, conn := openNodeWithWarnings(t, cfg)
		workload := newCallers(t, conn).alice
		workload.token = issuer.JWT
		workload.mustAcquire("job", 1, false)
	})
}
