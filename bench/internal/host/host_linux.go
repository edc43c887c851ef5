package host

import (
	"bufio"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

func describe(f *Facts, dir string) {
	if model := field("/proc/cpuinfo", "model name"); model != "" {
		f.CPU = model
	}
	kb, _, _ := strings.Cut(field("/proc/meminfo", "MemTotal"), " ")
	if n, err := strconv.Atoi(kb); err == nil {
		f.MemoryGB = (n + 1<<19) >> 20
	}
	var name unix.Utsname
	if err := unix.Uname(&name); err == nil {
		f.Kernel = "Linux " + unix.ByteSliceToString(name.Release[:])
	}
	if kind := fileSystem("/proc/self/mounts", dir); kind != "" {
		f.FileSystem = kind
	}
}

// field returns the value of the first "name : value" in a file of /proc.
func field(path, name string) string {
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	for lines := bufio.NewScanner(file); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), ":")
		if strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func fileSystem(mounts, dir string) (kind string) {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	file, err := os.Open(mounts)
	if err != nil {
		return ""
	}
	defer file.Close()
	deepest := 0
	for lines := bufio.NewScanner(file); lines.Scan(); {
		mount := strings.Fields(lines.Text()) // device, directory, type, options
		if len(mount) < 3 {
			continue
		}
		above := strings.TrimSuffix(mount[1], "/") + "/"
		if strings.HasPrefix(dir+"/", above) && len(above) >= deepest { // a later mount hides an earlier one
			deepest = len(above)
			kind = mount[2]
		}
	}
	return kind
}

// syncData syncs the file's data, and only the metadata that is needed to read it.
func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

// Settle flushes all cached writes to disk, so that they do not delay the next measurement.
func Settle() { unix.Sync() }
