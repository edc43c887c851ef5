// Package helm_test tests the chart with the helm in the PATH.
//
// The tests run the commands in docs/operating/helm.md with Helm 3.19 and 4.2, against Kubernetes 1.34 with real
// kubelets. They install, scale, upgrade and repair a cluster while clients hold locks. These parts are not real:
//
//   - Machines and disks are three network namespaces on one host, with local directories as volumes.
//   - For cert-manager, the API server validates the objects with its schemas, and the test issues the certificates
//     that they describe.
//   - For Argo CD, the test applies the output of "helm template", hooks first. Flux is not tested.
//   - For OpenShift, the test adds a high user ID to every pod.
//   - The network policy and the Prometheus operator's objects are compared with the kustomize manifests. Nothing
//     enforces or scrapes them.
package helm_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/semanode/sema/internal/testutil"
)

// allFeatures are the values that add every optional object.
const allFeatures = "monitoring.enabled=true,backup.enabled=true,backup.existingClaim=backups"

// An object is a typed Kubernetes object.
type object interface {
	metav1.Object
	runtime.Object
}

// helm runs helm and returns its standard output. The error includes its standard error.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("helm"); err != nil {
		testutil.Missing(t, "HELM", "%v: .ci/setup deploy installs it", err)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "helm", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("helm %s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out), nil
}

// template runs helm template for a cluster that has cert-manager. Each value is an argument of --set.
func template(t *testing.T, release, namespace string, values ...string) (string, error) {
	t.Helper()
	args := []string{"template", release, "semanode", "--namespace", namespace, "--api-versions", "cert-manager.io/v1"}
	for _, value := range values {
		args = append(args, "--set", value)
	}
	return helm(t, args...)
}

// renderRelease returns the objects of a release, including its hooks.
func renderRelease(t *testing.T, release, namespace string, values ...string) []object {
	t.Helper()
	text, err := template(t, release, namespace, values...)
	must(t, err)
	return decode(t, text)
}

// render returns the objects of the release semanode in the namespace sema.
func render(t *testing.T, values ...string) []object {
	t.Helper()
	return renderRelease(t, "semanode", "sema", values...)
}

// decode decodes a stream of YAML documents, and rejects unknown and duplicate fields.
func decode(t *testing.T, text string) []object {
	t.Helper()
	scheme := runtime.NewScheme()
	builder := runtime.NewSchemeBuilder(appsv1.AddToScheme, batchv1.AddToScheme, certmanager.AddToScheme, corev1.AddToScheme,
		monitoring.AddToScheme, networkingv1.AddToScheme, policyv1.AddToScheme, rbacv1.AddToScheme)
	must(t, builder.AddToScheme(scheme))
	var objects []object
	for document := range strings.SplitSeq(text, "\n---\n") {
		var meta metav1.TypeMeta
		must(t, yaml.Unmarshal([]byte(document), &meta))
		o, err := scheme.New(meta.GroupVersionKind())
		must(t, err)
		// Decoding YAML directly would convert numbers to strings, which the API server rejects.
		data, err := yaml.YAMLToJSONStrict([]byte(document))
		must(t, err)
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(o); err != nil {
			t.Fatalf("%v in\n%s", err, document)
		}
		objects = append(objects, o.(object))
	}
	return objects
}

// all returns the objects of one type.
func all[T object](objects []object) []T {
	var found []T
	for _, o := range objects {
		if o, ok := o.(T); ok {
			found = append(found, o)
		}
	}
	return found
}

// only returns the only object of a type.
func only[T object](t *testing.T, objects []object) T {
	t.Helper()
	found := all[T](objects)
	if len(found) != 1 {
		t.Fatalf("got %d objects of type %v, want 1", len(found), reflect.TypeFor[T]())
	}
	return found[0]
}

// id returns the kind and name of an object.
func id(o object) string {
	return o.GetObjectKind().GroupVersionKind().Kind + "/" + o.GetName()
}

// podTemplate returns the template of an object's pods, or nil if it has none.
func podTemplate(o object) *corev1.PodTemplateSpec {
	switch o := o.(type) {
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *batchv1.Job:
		return &o.Spec.Template
	case *batchv1.CronJob:
		return &o.Spec.JobTemplate.Spec.Template
	}
	return nil
}

func isHook(o object) bool { return o.GetAnnotations()["helm.sh/hook"] != "" }

func toYAML(t *testing.T, value any) string {
	t.Helper()
	text, err := yaml.Marshal(value)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
