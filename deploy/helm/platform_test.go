package helm_test

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// platformValues sets the values that a platform's policies can require.
const platformValues = "jobPodLabels.team=jobs,jobPodAnnotations.mesh=disabled,networkPolicy.allowMetrics=true"

func TestJobsHaveTheirOwnLabelsAndAnnotations(t *testing.T) {
	objects := render(t, allFeatures, platformValues, "podLabels.only=nodes,podAnnotations.only=nodes")
	for _, o := range []object{only[*batchv1.Job](t, objects), only[*batchv1.CronJob](t, objects)} {
		metadata := toYAML(t, podTemplate(o).ObjectMeta)
		expectContains(t, metadata, "team: jobs", "mesh: disabled")
		if strings.Contains(metadata, "only: nodes") {
			t.Errorf("%s has the nodes' metadata:\n%s", id(o), metadata)
		}
	}
}

func TestMetricsPortOpensOnlyOnRequest(t *testing.T) {
	for values, want := range map[string]bool{"monitoring.enabled=false": false, "networkPolicy.allowMetrics=true": true} {
		policies := toYAML(t, all[*networkingv1.NetworkPolicy](render(t, values)))
		if got := strings.Contains(policies, "port: metrics"); got != want {
			t.Errorf("%s: the metrics port is open: %v, want %v", values, got, want)
		}
	}
}

// helm upgrade --reuse-values ignores the new chart's defaults.
func TestNewValuesMayBeMissing(t *testing.T) {
	missing := render(t, "jobPodLabels=null,jobPodAnnotations=null,networkPolicy.allowMetrics=null")
	if !reflect.DeepEqual(missing, render(t)) {
		t.Error("the objects differ from those with the default values")
	}
}

func TestClaimTemplateHasType(t *testing.T) {
	claim := only[*appsv1.StatefulSet](t, render(t)).Spec.VolumeClaimTemplates[0]
	if claim.APIVersion != "v1" || claim.Kind != "PersistentVolumeClaim" {
		t.Errorf("the claim template has the type %v", claim.TypeMeta)
	}
}

func TestDependencyUsesGlobalPullSecrets(t *testing.T) {
	const chart = `{apiVersion: v2, name: platform, version: 1.0.0, dependencies: [{name: semanode, version: "*", condition: semanode.enabled}]}`
	const enabled = "semanode.enabled=true,semanode.tls.enabled=false,semanode.backup.enabled=true,semanode.backup.existingClaim=backups"
	parent := t.TempDir()
	must(t, os.CopyFS(filepath.Join(parent, "charts", "semanode"), os.DirFS("semanode")))
	must(t, os.WriteFile(filepath.Join(parent, "Chart.yaml"), []byte(chart), 0o644))
	for values, want := range map[string]string{
		"global.imagePullSecrets[0].name=a":                                 "- name: a\n",
		"global.imagePullSecrets={a,b}":                                     "- name: a\n- name: b\n",
		"global.imagePullSecrets=not-a-list":                                "null\n",
		"global.imagePullSecrets={a},semanode.imagePullSecrets[0].name=own": "- name: own\n",
	} {
		text, err := helm(t, "template", "platform", parent, "--set", enabled, "--set", values)
		must(t, err)
		objects := decode(t, text)
		for _, o := range []object{only[*appsv1.StatefulSet](t, objects), only[*batchv1.Job](t, objects), only[*batchv1.CronJob](t, objects)} {
			if got := toYAML(t, podTemplate(o).Spec.ImagePullSecrets); got != want {
				t.Errorf("%s: %s has the pull secrets %q, want %q", values, id(o), got, want)
			}
		}
	}
}
