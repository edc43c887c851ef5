package mutation

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// Java tests use the classes of an earlier Maven build, because Maven would take several times as long as the test.
// Only the mutated file is compiled, so a mutation must not change a constant that other classes have copied.
const (
	javaTests   = "java/src/test/java/io/github/semanode"
	javaMutated = "java/target/mutated"      // the classes of the mutated file, which come first on the class path
	javaOptions = "java/target/java.options" // the class path, for both javac and java
)

func junitTest(method string) invocation {
	java := []string{"java", "@" + javaOptions, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dsema.test.limit=30"}
	return invocation{
		dir:  ".",
		args: append(java, "io.github.semanode.RunMethod", method),
		pass: "^PASSED " + regexp.QuoteMeta(method) + "$",
		fail: "^FAILED " + regexp.QuoteMeta(method) + "$",
	}
}

func (w *workspace) writeJavaOptions() error {
	libraries, err := os.ReadFile(filepath.Join(w.dir, "java/target/test.classpath"))
	if err != nil {
		return fmt.Errorf(`%w: %w: run "mvn test-compile" in the directory java first`, errBuild, err)
	}
	paths := []string{javaMutated, "java/target/classes", "java/target/test-classes", strings.TrimSpace(string(libraries))}
	options := fmt.Sprintf("-cp %q", strings.Join(paths, string(os.PathListSeparator)))
	return os.WriteFile(filepath.Join(w.dir, javaOptions), []byte(options), 0o644)
}

func (w *workspace) compileJava(file string) error {
	return w.build(".", "javac", "@"+javaOptions, "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", javaMutated, file)
}
