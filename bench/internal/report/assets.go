package report

import (
	"path/filepath"
	"strings"
)

// AssetBase returns the prefix of the links from a page to its JSON and charts, which are in the page's directory.
func AssetBase(page string) string {
	return strings.TrimSuffix(filepath.Base(page), filepath.Ext(page))
}

// AssetPath returns the path of the page's JSON or chart whose name ends with suffix.
func AssetPath(page, suffix string) string {
	return filepath.Join(filepath.Dir(page), AssetBase(page)+suffix)
}
