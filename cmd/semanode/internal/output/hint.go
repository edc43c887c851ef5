package output

import (
	"fmt"
	"io"
	"strings"

	"github.com/semanode/sema/internal/lib/text/suggest"
)

// NearestName returns the name that is closest to a misspelled word, or "" if none is close.
func NearestName(word string, names []string) string {
	normalized := make([]string, len(names))
	for i, name := range names {
		normalized[i] = normalize(name)
	}
	if i := suggest.Nearest(normalize(word), normalized, max(2, len(word)/4)); i >= 0 {
		return names[i]
	}
	return ""
}

// normalize maps all spellings of a name to one: dataDir, data_dir, data-dir and SEMANODE_DATA_DIR.
func normalize(name string) string {
	name = strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "").Replace(name))
	return strings.TrimPrefix(name, "semanode")
}

// HintWildcard explains on stderr why a prefix with "*" has matched nothing. It prints nothing for any other prefix.
func HintWildcard(stderr io.Writer, prefix string) {
	if strings.Contains(prefix, "*") {
		fmt.Fprintln(stderr, `semanode: names are matched by prefix, and "*" is not a wildcard`)
	}
}

// DashHint explains a flag whose hyphens a web page or mail program has turned into a longer dash. It
// returns "" for any other word.
func DashHint(word string) string {
	name := strings.TrimLeft(word, "–—−")
	if name == word || name == "" {
		return ""
	}
	return fmt.Sprintf("%q starts with a typographic dash instead of hyphens: write --%s", Clip(word), Clip(name))
}
