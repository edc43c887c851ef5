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
	javaMutated = "java/target/mutated"      // the classes of the mutated file, which come first on the class path
	javaOptions = "java/target/java.options" // the class path, for both javac and java
)

// javaProject returns the Maven project of a test class. The classes of the starter begin with "spring.".
func javaProject(class string) string {
	if strings.HasPrefix(class, "spring.") {
		return "java/spring"
	}
	return "java"
}

func javaTestFile(class string) string {
	return javaProject(class) + "/src/test/java/io/github/semanode/" + strings.ReplaceAll(class, ".", "/") + ".java"
}

func junitTest(class, name string) invocation {
	method := class + "#" + name
	args := []string{"env"}
	for _, variable := range os.Environ() {
		if javaProject(class) == "java/spring" && strings.HasPrefix(variable, "SEMA_TEST_") {
			args = append(args, variable) // the servers of .ci/with-databases
		}
	}
	args = append(args, "java", "@"+javaOptions, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dsema.test.limit=30")
	return invocation{
		dir:  ".",
		args: append(args, "io.github.semanode.RunMethod", method),
		pass: "^PASSED " + regexp.QuoteMeta(method) + "$",
		fail: "^FAILED " + regexp.QuoteMeta(method) + "$",
	}
}

func (w *workspace) writeJavaOptions(class string) error {
	target := javaProject(class) + "/target/"
	libraries, err := os.ReadFile(filepath.Join(w.dir, target, "test.classpath"))
	if err != nil {
		return fmt.Errorf(`%w: %w: run ".ci/build java spring" first`, errBuild, err)
	}
	const runMethod = "java/target/test-classes"
	paths := []string{javaMutated, target + "classes", target + "test-classes", strings.TrimSpace(string(libraries)), runMethod}
	options := fmt.Sprintf("-cp %q", strings.Join(paths, string(os.PathListSeparator)))
	return os.WriteFile(filepath.Join(w.dir, javaOptions), []byte(options), 0o644)
}

func (w *workspace) compileJava(m mutation) error {
	if err := w.writeJavaOptions(m.test.place); err != nil {
		return err
	}
	return w.build(".", "javac", "@"+javaOptions, "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", javaMutated, m.file)
}
