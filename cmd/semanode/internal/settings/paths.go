package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/text/secret"
)

// NormalizeArgs rejects secrets among args, and normalizes in place each argument that the command's
// usage calls FILE.
func (s *Sources) NormalizeArgs(cmd *cobra.Command, args []string) error {
	if err := rejectSecretArgs(cmd, args); err != nil {
		return err
	}
	for i, word := range strings.Fields(cmd.Use)[1:] {
		if i >= len(args) || strings.Trim(word, "[]") != "FILE" {
			continue
		}
		path, err := s.readPath(args[i])
		if err != nil {
			return exit.Usagef("invalid FILE %q: %w", secret.Suspect(output.Clip(args[i])), err)
		}
		args[i] = path
	}
	return nil
}

// readPath returns the path that text refers to. If a file or directory has exactly that name, however
// odd, it is used as it is. Otherwise a node could start without its data.
func (s *Sources) readPath(text string) (string, error) {
	path, err := s.expandPath(text)
	if err == nil && path == text {
		return resolveRelative(path, s.base), nil
	}
	if _, statErr := os.Lstat(text); text != "" && statErr == nil {
		s.Warn(fmt.Sprintf("using the existing file or directory named %q literally: move it if you meant another path (%s)",
			text, cmp.Or(path, "which needs a different spelling")))
		return text, nil
	}
	if err != nil {
		return "", err
	}
	return resolveRelative(path, s.base), nil
}

// systemdSpecifier matches specifiers such as %h, which systemd expands in a unit file but not in an
// environment file.
var systemdSpecifier = regexp.MustCompile(`^%[a-zA-Z](/|$)`)

// expandPath expands ~, and rejects syntax that only a shell can resolve, such as quotes and variables.
func (s *Sources) expandPath(text string) (string, error) {
	path := strings.TrimSpace(text)
	switch {
	case Unquote(path) == "":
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
	home, err := s.home(name)
	if err != nil {
		return "", err
	}
	return filepath.Join(home, rest), nil
}

// home returns the home directory of the named user, or of the current user if name is empty.
func (s *Sources) home(name string) (string, error) {
	if home := s.env("HOME"); name == "" && filepath.IsAbs(home) {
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

// resolveRelative joins a relative path to base if the file exists there and not in the working
// directory.
func resolveRelative(path, base string) string {
	if path == "" || base == "" || filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Lstat(path); err == nil {
		return path
	}
	joined := filepath.Join(base, path)
	if _, err := os.Lstat(joined); err == nil {
		return joined
	}
	return path
}

// checkLink rejects a dangling symbolic link, which may point to a disk that is not mounted.
func checkLink(path string) error {
	to, err := os.Readlink(path)
	if err != nil {
		return nil // not a link
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the path is a symbolic link to %s, which does not exist", to)
	}
	return nil
}

// relativeDirWarning returns a warning if path is relative and does not exist yet. Started from another
// working directory, the node would not find its data.
func relativeDirWarning(path string) string {
	if _, err := os.Stat(path); path == "" || filepath.IsAbs(path) || !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%q is a new directory relative to the working directory: "+
		"use the absolute path %s so that it is found from any directory", path, abs)
}
