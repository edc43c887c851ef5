package compose_test

import (
	"os/exec"
	"testing"

	"github.com/semanode/sema/deploy/internal/dockertest"
)

// run runs a Bash script with the given arguments.
func run(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// oldImage is the image of the previous release.
const oldImage = "semanode:52aee04e"

// makeOldImage builds [oldImage].
func makeOldImage(t *testing.T) {
	t.Helper()
	run(t, `
		../../tests/compat/sources 52aee04e "$2"
		CGO_ENABLED=0 go build -C "$2" -trimpath -buildvcs=false -ldflags "-s -w" -o semanode ./cmd/semanode
		go run ../image -tag "$1" -load "$2/image.tar" "$2/semanode"
		docker load -q -i "$2/image.tar"`, oldImage, t.TempDir())
}

// makeImages builds the images for compose.yaml and returns the name of this checkout's image. Instead
// of pulling third-party images, it packs the programs that are installed on this machine.
func makeImages(t *testing.T) (current string) {
	t.Helper()
	dockertest.Need(t, "busybox", "prometheus")
	programImage(t, "busybox", "sh")
	programImage(t, "prometheus", "prometheus")
	return dockertest.Image(t)
}

// programImage builds the image sema-test/NAME unless it exists. The image contains the installed
// program NAME as /bin/COMMAND, and its shared libraries.
func programImage(t *testing.T, name, command string) {
	t.Helper()
	run(t, `
		! docker image inspect "sema-test/$1" || exit 0
		program=$(command -v "$1")
		libraries=$(ldd "$program" | grep -o '/[^ ]*' || true) # a static program has none
		tar -chP --transform "s,^$program,/bin/$2," "$program" $libraries | docker import -c "ENTRYPOINT [\"/bin/$2\"]" - "sema-test/$1"`, name, command)
}
