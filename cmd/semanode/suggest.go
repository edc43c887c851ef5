package main

import (
	"fmt"
	"strings"

	"github.com/semanode/sema/internal/text/suggest"
)

// nearestName returns the name that a misspelt word probably means, "" if it is like none of them.
func nearestName(word string, names []string) string {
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

// clip shortens text from elsewhere, so that an error with it fits on a line.
func clip(text string) string {
	const most = 64
	if len(text) > most {
		text = fmt.Sprintf("%s… (%d bytes)", text[:most], len(text))
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}
