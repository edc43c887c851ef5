package report

import (
	"path/filepath"
	"strings"
)

// AssetBase returns the prefix of the links from a page to its JSON and charts. Those of the manual's pages are
// in docs/assets, and those of any other page are in its own directory.
func AssetBase(page string) string {
	name := strings.TrimSuffix(filepath.Base(page), filepath.Ext(page))
	inManual := strings.HasSuffix(filepath.Dir(page), filepath.Join("docs", "concepts"))
	if inManual {
		return "../assets/" + name
	}
	return name
}

// AssetPath returns the path of the page's JSON or chart whose name ends with suffix.
func AssetPath(page, suffix string) string {
	return filepath.Join(filepath.Dir(page), AssetBase(page)+suffix)
}
