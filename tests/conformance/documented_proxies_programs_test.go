//go:build linux

package conformance

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/semanode/sema/tests/conformance/internal/proc"
)

const proxyManual = "../../docs/operating/proxies.md"

// foreignSite is what a proxy serves before the manual's configuration is added.
type foreignSite struct {
	backend string // a URL
	keyPair string // the path of the proxy's certificate and key
}

// documented returns the text that the group of a pattern matches in the manual.
func (s *scene) documented(pattern string) string {
	page, err := os.ReadFile(proxyManual)
	s.must(err)
	match := regexp.MustCompile(pattern).FindSubmatch(page)
	if match == nil {
		s.failf("%s has no match for %q", proxyManual, pattern)
	}
	return string(match[1])
}

// documentedBlock returns the first code block after a heading.
func (s *scene) documentedBlock(heading string) string {
	return s.documented("(?s)## " + heading + "\n.*?```\\w+\n(.*?)```")
}

const traefikBase = `
tls:
  certificates: [{certFile: %[1]q, keyFile: %[1]q}]
http:
  routers:
    foreign: {rule: 'Host(%[2]q)', tls: {}, service: foreign}
  services:
    foreign: {loadBalancer: {servers: [{url: %[3]q}]}}
`

// traefikHTTPRouters is the configuration that the manual describes under "HTTP routers".
const traefikHTTPRouters = `
http:
  routers:
    sema-http: {rule: 'Host("locks.example.com")', tls: {}, service: sema-http}
    sema-grpc:
      rule: Host("locks.example.com") && HeaderRegexp("Content-Type", "^application/grpc")
      tls: {}
      service: sema-grpc
  services:
    sema-http:
      loadBalancer:
        servers: [{url: "http://10.0.0.1:7362"}, {url: "http://10.0.0.2:7362"}, {url: "http://10.0.0.3:7362"}]
        healthCheck: {scheme: http, port: 7390, path: /livez, interval: 1s, timeout: 1s}
    sema-grpc:
      loadBalancer:
        servers: [{url: "h2c://10.0.0.1:7362"}, {url: "h2c://10.0.0.2:7362"}, {url: "h2c://10.0.0.3:7362"}]
        healthCheck: {scheme: http, port: 7390, path: /livez, interval: 1s, timeout: 1s}
`

func startTraefik(s *scene, config string, site foreignSite) {
	dir := filepath.Join(s.dir, "traefik")
	s.must(os.Mkdir(dir, 0o700))
	base := fmt.Sprintf(traefikBase, site.keyPair, foreignHost, site.backend)
	s.must(os.WriteFile(filepath.Join(dir, "foreign.yaml"), []byte(base), 0o600))
	s.must(os.WriteFile(filepath.Join(dir, "sema.yaml"), []byte(config), 0o600))
	s.startProxy("traefik", // it has no API or automatic certificates by default
		"--global.checkNewVersion=false",
		"--global.sendAnonymousUsage=false",
		"--entryPoints.websecure.address="+proxyIP+":443",
		"--providers.file.directory="+dir,
		"--log.level=WARN",
		"--log.filePath="+filepath.Join(s.dir, "traefik.log"),
	)
}

const caddyBase = `{
  admin off
  auto_https off
}
%[2]s {
  tls %[1]q %[1]q
  reverse_proxy %[3]s
}
`

func startCaddy(s *scene, config string, site foreignSite) {
	path := filepath.Join(s.dir, "Caddyfile")
	base := fmt.Sprintf(caddyBase, site.keyPair, foreignHost, site.backend)
	s.must(os.WriteFile(path, []byte(base+config), 0o600))
	s.startProxy("caddy", "run", "--config", path)
}

func (s *scene) startProxy(program string, args ...string) {
	cmd := proc.Command(program, args...)
	cmd.Env = []string{"HOME=" + s.dir} // keeps it away from the user's own settings and data
	process, err := proc.Start(cmd, filepath.Join(s.dir, program+".log"))
	s.must(err)
	s.onClose(process.Kill)
}
