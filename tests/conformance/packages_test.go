//go:build linux

package conformance

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The drivers use the packages that users install, because a package can lack a file that its source tree has.

// installWheel builds and installs the Python client's wheel, and returns the directory that contains the package.
func installWheel(t *testing.T) string {
	dir := t.TempDir()
	source, err := filepath.Abs(clientPath("python"))
	if err != nil {
		t.Fatal(err)
	}
	runTool(t, ".", *python, "-m", "pip", "install", "--no-index", "--no-cache-dir", "--no-compile", "--target", dir, source)
	return dir
}

// installTarball installs the TypeScript client's tarball in an empty project. It returns the path of a module that
// exports the package, which it imports by name.
func installTarball(t *testing.T) string {
	source := clientPath("typescript")
	if _, err := os.Stat(filepath.Join(source, "dist/index.js")); err != nil {
		t.Fatalf(`the TypeScript client is not built: %v; run "npm ci && npm run build" in its directory`, err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"package.json": "{}", "index.mjs": `export * from "semanode";`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	runTool(t, source, "npm", "pack", "--ignore-scripts", "--pack-destination", dir)
	runTool(t, dir, "sh", "-c", "npm install --offline --no-audit --no-fund ./*.tgz")
	return filepath.Join(dir, "index.mjs")
}

// shadedJar returns the path of the Java client's shaded jar.
func shadedJar(t *testing.T) string {
	jars, err := filepath.Glob(clientPath("java/target/semanode-shaded-*.jar"))
	if err != nil {
		t.Fatal(err)
	}
	if len(jars) != 1 {
		t.Fatalf(`found %d shaded jars, want 1: run "mvn clean package -DskipTests" in the Java client's directory`, len(jars))
	}
	return jars[0]
}

func runTool(t *testing.T, dir, program string, args ...string) {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
}
