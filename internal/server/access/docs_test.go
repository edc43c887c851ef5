package access_test

import (
	"os"
	"runtime"
	"strings"
	"testing"
)

// The examples in docs/operating/access.md are valid access files.
func TestDocumentedFile(t *testing.T) {
	text, err := os.ReadFile("../../../docs/operating/access.md")
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "```yaml\n")
	example, _, found := strings.Cut(after, "```")
	if !found {
		t.Fatal("there is no example")
	}
	if p := parse(t, example); p.ByName("operator") == nil {
		t.Error("the example has no operator")
	}
	_, after, _ = strings.Cut(after, "```yaml\n")
	example, _, _ = strings.Cut(after, "```")
	if runtime.GOOS == "windows" {
		example = strings.ReplaceAll(example, ": /", ": C:/")
	}
	if !parse(t, example).HasSubject("https://kubernetes.default.svc.cluster.local", "system:serviceaccount:billing:api") {
		t.Error("the example of JWTs lacks its subject")
	}
}
