// Package shelltext interprets settings that users write in shell syntax where no shell reads them: in
// "docker run --env-file", unit files and YAML argument lists.
package shelltext

import (
	"errors"
	"fmt"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/semanode/sema/internal/lib/text/secret"
)

// Unquote removes the spaces and ASCII quotes around value.
func Unquote(value string) string {
	value = strings.Trim(strings.TrimSpace(value), `"'`)
	return strings.TrimSpace(value)
}

// SplitList splits a list at commas and spaces, and unquotes its items. It keeps the empty item between two commas.
func SplitList(list string) (items []string) {
	for item := range strings.SplitSeq(list, ",") {
		words := strings.Fields(item)
		if len(words) == 0 {
			words = []string{""}
		}
		for _, word := range words {
			items = append(items, Unquote(word))
		}
	}
	return items
}

// systemdSpecifier matches specifiers such as %h, which systemd expands in a unit file but not in an
// environment file.
var systemdSpecifier = regexp.MustCompile(`^%[a-zA-Z](/|$)`)

// ExpandPath expands ~, and rejects syntax that only a shell can resolve, such as quotes and variables. env looks up
// environment variables.
func ExpandPath(text string, env func(string) string) (string, error) {
	path := strings.TrimSpace(text)
	switch {
	case Unquote(path) == "" && len(path) != 1: // a single quote character is the start of a truncated value
		return "", nil
	case strings.ContainsFunc(path, unicode.IsControl):
		return "", errors.New("the path contains a newline or another control character")
	case strings.Trim(path, "\"'“”‘’") != path: // not removed silently, because a file name may contain them
		return "", errors.New("the path contains literal quotes: remove them")
	case strings.Contains(path, "://"):
		return "", errors.New("want a path, not a URL")
	case secret.IsLogin(path):
		return "", errors.New("want a path, not a network address")
	case strings.ContainsAny(path, "$`"), strings.Contains(path, "{{"), systemdSpecifier.MatchString(path):
		return "", errors.New("the path contains an unexpanded variable: write its value instead")
	case filepath.Separator == '/' && strings.Contains(path, `\`):
		return "", errors.New(`the path contains a literal \: remove it, or use / to separate directories`)
	case strings.Contains(path+"/", "/~/"):
		return "", errors.New("~ means the home directory only at the start of a path")
	case path[0] != '~':
		return path, nil
	}
	name, rest, _ := strings.Cut(path[1:], "/")
	home, err := homeDir(name, env)
	if err != nil {
		return "", err
	}
	return filepath.Join(home, rest), nil
}

// homeDir returns the home directory of the named user, or of the current user if name is empty.
func homeDir(name string, env func(string) string) (string, error) {
	if home := env("HOME"); name == "" && filepath.IsAbs(home) {
		return home, nil
	}
	who, err := user.Current()
	if name != "" {
		who, err = user.Lookup(name)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot expand ~%s: %w", name, err)
	case !filepath.IsAbs(who.HomeDir):
		return "", fmt.Errorf("cannot expand ~%s: the user has no home directory", name)
	}
	return who.HomeDir, nil
}
