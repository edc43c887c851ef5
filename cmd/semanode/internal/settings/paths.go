package settings

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/system/workdir"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/text/shelltext"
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
	path, err := shelltext.ExpandPath(text, s.env)
	if err == nil && path == text {
		return resolveRelative(path, s.base)
	}
	if _, statErr := os.Lstat(text); text != "" && statErr == nil {
		s.Warn(fmt.Sprintf("using the existing file or directory named %q literally: move it if you meant another path (%s)",
			text, cmp.Or(path, "which needs a different spelling")))
		return text, nil
	}
	if err != nil {
		return "", err
	}
	return resolveRelative(path, s.base)
}

// resolveRelative joins a relative path to base if the file exists there and not in the working
// directory. It rejects a path that refers to different files in the two directories.
func resolveRelative(path, base string) (string, error) {
	if path == "" || base == "" || filepath.IsAbs(path) {
		return path, nil
	}
	joined := filepath.Join(base, path)
	besideConfig, err := statOrLink(joined)
	if err != nil {
		return path, nil
	}
	inWorkingDir, err := statOrLink(path)
	if err != nil {
		return joined, nil
	}
	if !os.SameFile(besideConfig, inWorkingDir) {
		return "", fmt.Errorf("the path exists both beside the config file (%s) and in the working directory (%s): use an absolute path",
			workdir.Absolute(joined), workdir.Absolute(path))
	}
	return path, nil
}

// statOrLink is like [os.Stat], but describes a dangling symbolic link itself, whose target may appear later.
func statOrLink(path string) (fs.FileInfo, error) {
	if info, err := os.Stat(path); err == nil {
		return info, nil
	}
	return os.Lstat(path)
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
