package compose_test

import (
	"os/exec"
	"testing"

	"github.com/semanode/sema/deploy/internal/dockertest"
)

// run runs a script with arguments.
func run(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.Command("bash", append([]string{"-euo", "pipefail", "-c", script, "bash"}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// oldImage is of the oldest supported version.
const oldImage = "semanode:787eaa9"

// makeOldImage makes [oldImage].
func makeOldImage(t *testing.T) {
	t.Helper()
	run(t, `
		tar -xzf ../../compat/787eaa9.tar.gz -C "$2"
		CGO_ENABLED=0 go build -C "$2" -trimpath -buildvcs=false -ldflags "-s -w" -o semanode ./cmd/semanode
		go run ../image -tag "$1" -load "$2/image.tar" "$2/semanode"
		docker load -q -i "$2/image.tar"`, oldImage, t.TempDir())
}

// makeImages makes the images of compose.yaml, and returns the one of this checkout. For those that
// would have to be pulled, it packs programs of this machine.
func makeImages(t *testing.T) (current string) {
	t.Helper()
	dockertest.Need(t, "busybox", "prometheus")
	programImage(t, "busybox", "sh")
	programImage(t, "prometheus", "prometheus")
	return dockertest.Image(t)
}

// programImage makes the image sema-test/NAME, unless it is there. It has a program of this machine
// as /bin/COMMAND, and the libraries that it needs.
func programImage(t *testing.T, name, command string) {
	t.Helper()
	run(t, `
		! docker image inspect "sema-test/$1" || exit 0
		program=$(command -v "$1")
		libraries=$(ldd "$program" | grep -o '/[^ ]*' || true) # a static program has none
		tar -chP --transform "s,^$program,/bin/$2," "$program" $libraries | docker import -c "ENTRYPOINT [\"/bin/$2\"]" - "sema-test/$1"`, name, command)
}
