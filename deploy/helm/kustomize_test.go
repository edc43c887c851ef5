package helm_test

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

var update = flag.Bool("update", false, "regenerate semanode/files/alerts.yaml")

// A chart cannot read files outside its directory, so it has a copy of the alerts.
func TestAlertsMatchPrometheusRules(t *testing.T) {
	const file = "semanode/files/alerts.yaml"
	alerts, err := os.ReadFile("../prometheus/alerts.yaml")
	must(t, err)
	_, groups, _ := strings.Cut(string(alerts), "\ngroups:\n")
	want := "# Generated from deploy/prometheus/alerts.yaml by: go test -C deploy ./helm -run TestAlerts -update\ngroups:\n" + groups
	if *update {
		must(t, os.WriteFile(file, []byte(want), 0o644))
	}
	got, err := os.ReadFile(file)
	must(t, err)
	if string(got) != want {
		t.Errorf("%s is out of date: run go test -C deploy ./helm -run TestAlerts -update", file)
	}
}

// The chart and the kustomize manifests produce the same objects, apart from the differences that this file lists.
func TestChartAgreesWithKustomize(t *testing.T) {
	for _, test := range []struct{ components, values string }{
		{"cert-manager", "placement=machines"},
		{"cert-manager monitoring zones", "monitoring.enabled=true,placement=zones"},
		{"cert-manager development restore", "placement=development,restore=true"},
	} {
		t.Run(test.components, func(t *testing.T) {
			chart := map[string]string{}
			for _, o := range render(t, test.values) {
				if !isOnlyInChart(o) {
					chart[id(o)] = withoutChartAdditions(t, o)
				}
			}
			manifests := map[string]string{}
			for _, o := range kustomize(t, strings.Fields(test.components)) {
				if id(o) != "Certificate/sema-client" { // the chart has access tokens instead
					manifests[id(o)] = normalized(t, o)
				}
			}
			got := slices.Sorted(maps.Keys(chart))
			want := slices.Sorted(maps.Keys(manifests))
			if !slices.Equal(got, want) {
				t.Fatalf("the chart has %v, and the manifests have %v", got, want)
			}
			for name := range manifests {
				expectSameLines(t, name, chart[name], manifests[name])
			}
		})
	}
}

// expectSameLines reports the first line in which the two versions of an object differ.
func expectSameLines(t *testing.T, name, chart, manifests string) {
	t.Helper()
	got := strings.Split(chart, "\n")
	want := strings.Split(manifests, "\n")
	for i := range min(len(got), len(want)) { // the last line is empty, so a shorter text also differs
		if got[i] != want[i] {
			before := strings.Join(got[max(0, i-5):i], "\n")
			t.Errorf("%s: after\n%s\nthe chart has %q, and the manifests have %q", name, before, got[i], want[i])
			return
		}
	}
}

func isOnlyInChart(o object) bool {
	others := []string{"ConfigMap/semanode-access", "Certificate/semanode-upgrade-check", "Certificate/semanode-backup"}
	return isHook(o) || slices.Contains(others, id(o))
}

// withoutChartAdditions returns an object of the chart as the manifests should have it.
func withoutChartAdditions(t *testing.T, o object) string {
	switch o := o.(type) {
	case *appsv1.StatefulSet:
		o.Spec.Template.Annotations = nil // for the upgrade check
		o.Spec.VolumeClaimTemplates[0].Annotations = nil
		pod := &o.Spec.Template.Spec
		node := &pod.Containers[0]
		pod.Volumes = slices.DeleteFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == "access" })
		node.VolumeMounts = slices.DeleteFunc(node.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == "access" })
		node.Args = slices.DeleteFunc(node.Args, func(arg string) bool { return strings.HasPrefix(arg, "--access-file=") })
		node.Image = "semanode"
		node.ImagePullPolicy = ""
		for i := range pod.InitContainers {
			pod.InitContainers[i].Image = "semanode"
			pod.InitContainers[i].ImagePullPolicy = ""
			pod.InitContainers[i].Resources = corev1.ResourceRequirements{}
		}
	case *monitoring.PrometheusRule: // kustomize cannot insert the namespace
		const absent = `absent(up{job=~"sema(-.+)?"})`
		const labeled = `label_replace(` + absent + `, "namespace", "sema", "", "")`
		noLeader := &o.Spec.Groups[0].Rules[0].Expr
		expectContains(t, noLeader.StrVal, labeled)
		noLeader.StrVal = strings.Replace(noLeader.StrVal, labeled, absent, 1)
	case *monitoring.PodMonitor: // releases can share a namespace
		job := o.Spec.PodMetricsEndpoints[0].RelabelConfigs[0].Replacement
		*job = strings.TrimSuffix(*job, "/semanode")
	}
	lines := strings.SplitAfter(normalized(t, o), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "app.kubernetes.io/instance: semanode" })
	return strings.Join(lines, "")
}

// normalized returns an object as YAML, without its own labels and with unordered lists sorted.
func normalized(t *testing.T, o object) string {
	o.SetLabels(nil)
	switch o := o.(type) {
	case *appsv1.StatefulSet:
		slices.SortFunc(o.Spec.Template.Spec.Containers[0].Env, func(a, b corev1.EnvVar) int { return strings.Compare(a.Name, b.Name) })
	case *certmanager.Certificate: // only the chart has a value for the cluster's domain
		o.Spec.DNSNames = slices.DeleteFunc(o.Spec.DNSNames, func(name string) bool { return strings.HasSuffix(name, ".cluster.local") })
		slices.Sort(o.Spec.DNSNames)
	}
	return toYAML(t, o)
}

// kustomize returns the objects of the base with the given components.
func kustomize(t *testing.T, components []string) []object {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "base"), os.DirFS("../kubernetes/base")))
	must(t, os.CopyFS(dir, os.DirFS("../kubernetes/components")))
	overlay := toYAML(t, map[string]any{"namespace": "sema", "resources": []string{"base"}, "components": components})
	must(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(overlay), 0o644))
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	must(t, err)
	text, err := resources.AsYaml()
	must(t, err)
	return decode(t, string(text))
}
