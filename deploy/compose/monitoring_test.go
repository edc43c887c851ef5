package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Grafana's provisioning files point to the Prometheus service and the mounted dashboard. The test does
// not run Grafana.
func TestGrafanaProvisioning(t *testing.T) {
	var compose struct {
		Services map[string]struct {
			Ports, Volumes []string
		}
	}
	var sources struct{ Datasources []struct{ Type, URL string } }
	var dashboards struct {
		Providers []struct {
			Type    string
			Options struct{ Path string }
		}
	}
	mounted := map[string]any{"datasources": &sources, "dashboards": &dashboards} // by provisioning directory
	read(t, "compose.yaml", &compose)
	var files []string // the other files mounted in the container
	for _, volume := range compose.Services["grafana"].Volumes {
		parts := strings.Split(volume, ":")
		if kind, found := strings.CutPrefix(filepath.Dir(parts[1]), "/etc/grafana/provisioning/"); found {
			read(t, parts[0], mounted[kind])
			continue
		}
		read(t, parts[0], new(map[string]any))
		files = append(files, parts[1])
	}
	if len(sources.Datasources) != 1 || len(dashboards.Providers) != 1 || len(files) != 1 {
		t.Fatalf("got data sources %+v, providers %+v and dashboards %v, want one of each", sources, dashboards, files)
	}
	source := sources.Datasources[0]
	provider := dashboards.Providers[0]
	if _, port, _ := strings.Cut(source.URL, "http://prometheus:"); source.Type != "prometheus" || port == "" || !strings.HasSuffix(compose.Services["prometheus"].Ports[0], ":"+port) {
		t.Errorf("data source %+v does not point to the Prometheus service", source)
	}
	if provider.Type != "file" || provider.Options.Path != filepath.Dir(files[0]) {
		t.Errorf("provider %+v does not point to the dashboards %v", provider, files)
	}
}

func read(t *testing.T, path string, into any) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err == nil {
		err = yaml.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}
