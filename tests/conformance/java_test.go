//go:build linux

package conformance

import (
	"archive/zip"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// javaFlags make a JVM start quickly, and keep its own messages out of the driver's output.
var javaFlags = []string{
	"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xlog:disable", "-Xlog:all=error:stderr",
}

// javaCommand returns the command line of the Java driver. Every scenario starts a JVM, so they share an archive of the
// loaded classes, which more than halves the CPU time of a start.
func javaCommand(t *testing.T, semanode string) []string {
	client := shadedJar(t)
	dir := t.TempDir()
	driverJar := filepath.Join(dir, "driver.jar") // an archive cannot include the classes of a directory
	if err := writeJar(driverJar, clientPath("java/target/test-classes")); err != nil {
		t.Fatal(err)
	}
	classPath := []string{client, driverJar, gsonJar(t)}

	command := func(flag string) []string {
		main := []string{flag, "-cp", strings.Join(classPath, ":"), "io.github.semanode.ConformanceDriver"}
		return slices.Concat([]string{"java"}, javaFlags, main)
	}
	archive := filepath.Join(dir, "classes.jsa")
	if err := acquireAndExit(t, command("-XX:ArchiveClassesAtExit="+archive), semanode, dir); err != nil {
		t.Fatalf("start the Java driver: %v\n%s", err, logTails(dir))
	}
	return command("-XX:SharedArchiveFile=" + archive)
}

// gsonJar returns the path of the only library that the driver itself needs.
func gsonJar(t *testing.T) string {
	libraries, err := os.ReadFile(clientPath("java/target/test.classpath"))
	if err != nil {
		t.Fatal(err)
	}
	jars := filepath.SplitList(string(libraries))
	i := slices.IndexFunc(jars, func(jar string) bool { return strings.HasPrefix(filepath.Base(jar), "gson-") })
	if i < 0 {
		t.Fatalf("Gson is not among the libraries of the Java tests: %s", libraries)
	}
	return jars[i]
}

func writeJar(path, dir string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	jar := zip.NewWriter(file)
	return errors.Join(jar.AddFS(os.DirFS(dir)), jar.Close(), file.Close())
}

// acquireAndExit runs a driver until it has acquired and released one lock.
func acquireAndExit(t *testing.T, command []string, semanode, dir string) error {
	cluster, err := nodes.Start(t.Context(), nodes.Config{Semanode: semanode, Dir: dir, Size: 1})
	if err != nil {
		return err
	}
	defer cluster.Close()
	d, err := driver.Start(t.Context(), driver.Config{Args: command}, filepath.Join(dir, "driver.log"))
	if err != nil {
		return err
	}
	defer d.Close()

	wait := protocol.ToMicros(time.Minute)
	acquire := protocol.Command{
		Op: protocol.OpAcquire, ID: "a", Client: "c", Name: job, Owner: "a", TTL: protocol.ToMicros(longTTL), Wait: &wait,
	}
	ended := make(chan struct{})
	err = errors.Join(
		d.Send(protocol.Command{Op: protocol.OpOpen, Client: acquire.Client, Endpoints: cluster.Endpoints()}),
		d.Acquire(acquire, func(event protocol.Event) {
			if event.Type == protocol.EventEnded {
				close(ended)
			}
		}),
		d.Send(protocol.Command{Op: protocol.OpRelease, ID: acquire.ID}),
	)
	if err != nil {
		return err
	}
	select {
	case <-ended:
	case <-d.Exited():
	}
	return errors.Join(d.Shutdown(), d.Wait())
}
