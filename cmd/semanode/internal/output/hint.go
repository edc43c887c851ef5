package output

import (
	"fmt"
	"strings"

	"github.com/semanode/sema/internal/text/suggest"
)

// nearestName returns the name that a misspelt word probably means, "" if it is like none of them.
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

// normalize returns the same text for different spellings of a name: dataDir, data_dir, data-dir,
// SEMANODE_DATA_DIR.
func normalize(name string) string {
	name = strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "").Replace(name))
	return strings.TrimPrefix(name, "semanode")
}

// dashHint explains a flag that was copied from a web page or a mail which turned its hyphens into
// a longer dash. It is "" for any other word.
func DashHint(word string) string {
	name := strings.TrimLeft(word, "–—−")
	if name == word || name == "" {
		return ""
	}
	return fmt.Sprintf("%q starts with a typographic dash instead of hyphens: write --%s", Clip(word), Clip(name))
}
