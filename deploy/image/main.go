// Command image packs static binaries into a container image, one for each architecture. The output
// is reproducible, and the command needs neither Docker nor root.
package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"debug/buildinfo"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the user ID of the node. It is numeric so that Kubernetes can verify that it is not root.
const user = 65532

func main() {
	tag := flag.String("tag", "semanode:latest", "`NAME:TAG` of the image")
	load := flag.String("load", "", "`FILE` for \"docker load\", containing only the first binary's image")
	dir := flag.String("layout", "",
		"write the images of all binaries to `DIR` as an OCI layout, to push to a registry;\nreplaces an existing layout")
	var b build
	flag.StringVar(&b.version, "version", "", "`VERSION` of the binaries, if it was set at build time")
	flag.StringVar(&b.commit, "commit", "", "`COMMIT` of the binaries, if it was set at build time")
	flag.StringVar(&b.date, "date", "", "`DATE` of the binaries, if it was set at build time")
	flag.Usage = func() {
		fmt.Fprintf(flag.CommandLine.Output(), "Usage: image [-tag NAME:TAG] [-version …] [-load FILE] [-layout DIR] BINARY...\n\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	noOutput := *load == "" && *dir == ""
	if flag.NArg() == 0 || noOutput {
		flag.Usage()
		os.Exit(2)
	}
	if err := write(*tag, *load, *dir, b, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// build holds the values that were set in the binaries with linker flags, which their build information
// does not reveal. An empty field defaults to the value that Go recorded.
type build struct{ version, commit, date string }

// write packs the binaries into images. It writes the first image to the file load, and all of them to
// the OCI layout dir. Either path may be empty.
func write(tag, load, dir string, b build, binaries []string) error {
	ref, err := name.NewTag(tag)
	if err != nil {
		return err
	}
	index := v1.ImageIndex(empty.Index)
	for i, binary := range binaries {
		img, platform, err := pack(binary, b)
		if err != nil {
			return fmt.Errorf("%s: %w", binary, err)
		}
		if i == 0 && load != "" {
			if err := tarball.WriteToFile(load, ref, img); err != nil {
				return err
			}
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: platform}})
	}
	if dir == "" {
		return nil
	}
	return writeLayout(dir, ref, index)
}

// writeLayout writes an OCI layout whose only entry is the index of all platforms, so that tools can
// push it without selecting an entry. It replaces an existing layout, but rejects any other non-empty
// directory.
func writeLayout(dir string, ref name.Tag, index v1.ImageIndex) error {
	if _, err := os.Stat(filepath.Join(dir, "oci-layout")); err == nil {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	if entries, err := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty and is not an OCI layout", dir)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	return path.AppendIndex(index, layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": ref.TagStr()}))
}

// pack returns the image for one binary. The platform comes from the binary's build information.
func pack(binary string, b build) (v1.Image, *v1.Platform, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, nil, err
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	if settings["GOOS"] != "linux" || settings["CGO_ENABLED"] != "0" {
		return nil, nil, errors.New("not a static Linux binary: build it with \"make build\"")
	}
	b = build{cmp.Or(b.version, info.Main.Version), cmp.Or(b.commit, settings["vcs.revision"]), cmp.Or(b.date, settings["vcs.time"])}
	built, err := time.Parse(time.RFC3339, cmp.Or(b.date, "1970-01-01T00:00:00Z")) // not the current time: the image must be reproducible
	if err != nil {
		return nil, nil, err
	}
	files, err := layer(binary, built)
	if err != nil {
		return nil, nil, err
	}
	img, err := mutate.AppendLayers(empty.Image, files)
	if err != nil {
		return nil, nil, err
	}
	config, err := img.ConfigFile()
	if err != nil {
		return nil, nil, err
	}
	config = config.DeepCopy()
	config.OS = "linux"
	config.Architecture = settings["GOARCH"]
	config.Created = v1.Time{Time: built}
	config.Config = v1.Config{
		User:       fmt.Sprint(user),
		Entrypoint: []string{"/semanode"},
		Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/", "SEMANODE_DATA_DIR=/data",
			"SEMANODE_LISTEN=0.0.0.0",
			"TMPDIR=/data", "HOME=/data", "USER=semanode"},
		Cmd:          []string{"help", "container"},
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"7362/tcp": {}, "7373/tcp": {}},
		// An unresponsive node is reported as unhealthy within 30 s: three intervals and three
		// timeouts.
		Healthcheck: &v1.HealthConfig{Test: []string{"CMD", "/semanode", "status", "--ready"},
			Interval: 5 * time.Second, Timeout: 4 * time.Second, Retries: 3},
		Labels: map[string]string{
			"org.opencontainers.image.title":       "semanode",
			"org.opencontainers.image.description": "Sema, a distributed lock service",
			"org.opencontainers.image.revision":    b.commit,
			"org.opencontainers.image.version":     b.version,
			"org.opencontainers.image.created":     built.Format(time.RFC3339),
			"org.opencontainers.image.source":      "https://github.com/semanode/sema",
		},
	}
	img, err = mutate.ConfigFile(img, config)
	return img, &v1.Platform{OS: "linux", Architecture: settings["GOARCH"]}, err
}

// layer returns the files of the image: the binary, the public CA certificates and an empty data
// directory. The directory belongs to the image's user, so a new volume mounted there does too. It is
// group-writable, because a container with an arbitrary user, as on OpenShift, runs in group 0.
func layer(binary string, built time.Time) (v1.Layer, error) {
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	var roots strings.Builder
	for root := range bundle.Roots() {
		if err := pem.Encode(&roots, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			return nil, err
		}
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range []struct {
		name    string
		mode    int64
		owner   int
		content []byte
	}{
		{"semanode", 0o755, 0, program},
		{"etc/", 0o755, 0, nil},
		{"etc/ssl/", 0o755, 0, nil},
		{"etc/ssl/certs/", 0o755, 0, nil},
		{"etc/ssl/certs/ca-certificates.crt", 0o644, 0, []byte(roots.String())},
		{"data/", 0o770, user, nil},
	} {
		h := &tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Size: int64(len(f.content)), ModTime: built, Typeflag: tar.TypeReg}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil })
}
