package kubernetes_test

import (
	"flag"
	"fmt"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("update", false, "regenerate components/monitoring/alerts.yaml")

// kinds are the types of all objects in the manifests.
var kinds = map[string]func() metav1.Object{
	"apps/v1 Deployment":                      func() metav1.Object { return new(appsv1.Deployment) },
	"apps/v1 StatefulSet":                     func() metav1.Object { return new(appsv1.StatefulSet) },
	"batch/v1 CronJob":                        func() metav1.Object { return new(batchv1.CronJob) },
	"cert-manager.io/v1 Certificate":          func() metav1.Object { return new(certmanager.Certificate) },
	"cert-manager.io/v1 Issuer":               func() metav1.Object { return new(certmanager.Issuer) },
	"monitoring.coreos.com/v1 PodMonitor":     func() metav1.Object { return new(monitoring.PodMonitor) },
	"monitoring.coreos.com/v1 PrometheusRule": func() metav1.Object { return new(monitoring.PrometheusRule) },
	"networking.k8s.io/v1 NetworkPolicy":      func() metav1.Object { return new(networkingv1.NetworkPolicy) },
	"policy/v1 PodDisruptionBudget":           func() metav1.Object { return new(policyv1.PodDisruptionBudget) },
	"v1 Service":                              func() metav1.Object { return new(corev1.Service) },
}

// decode decodes one object and rejects unknown fields.
func decode(t *testing.T, text []byte) metav1.Object {
	t.Helper()
	var meta metav1.TypeMeta
	if err := yaml.Unmarshal(text, &meta); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	kind := kinds[meta.APIVersion+" "+meta.Kind]
	if kind == nil {
		t.Fatalf("an object of unknown kind %s %s", meta.APIVersion, meta.Kind)
	}
	object := kind()
	if err := yaml.UnmarshalStrict(text, object); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return object
}

// build returns the objects of a kustomization.
func build(t *testing.T, dir string) (objects []metav1.Object) {
	t.Helper()
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range resources.Resources() {
		text, err := r.AsYAML()
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, decode(t, text))
	}
	return objects
}

// only returns the object with the given type and name.
func only[T metav1.Object](t *testing.T, objects []metav1.Object, name string) T {
	t.Helper()
	for _, o := range objects {
		if o, ok := o.(T); ok && o.GetName() == name {
			return o
		}
	}
	t.Fatalf("there is no %v %s", reflect.TypeFor[T](), name)
	panic("unreachable")
}

// settings returns the flags of the node in one pod of the StatefulSet.
func settings(set *appsv1.StatefulSet, pod string) map[string]string {
	variables := strings.NewReplacer("$(POD_NAME)", pod, "$(POD_NAMESPACE)", set.Namespace)
	flags := map[string]string{}
	for _, arg := range set.Spec.Template.Spec.Containers[0].Args[1:] {
		name, value, _ := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		flags[name] = variables.Replace(value)
	}
	return flags
}

func TestClockTokensAreOptIn(t *testing.T) {
	for dir, want := range map[string]bool{"base": false, "example": false, "testdata/clock-tokens": true} {
		set := only[*appsv1.StatefulSet](t, build(t, dir), "semanode")
		if _, got := settings(set, "semanode-0")["clock-tokens"]; got != want {
			t.Errorf("%s: the nodes have --clock-tokens: %v, want %v", dir, got, want)
		}
	}
}

func TestObjectReferencesResolve(t *testing.T) {
	for _, dir := range []string{"base", "example"} {
		t.Run(dir, func(t *testing.T) {
			objects := build(t, dir)
			set := only[*appsv1.StatefulSet](t, objects, "semanode")
			container := set.Spec.Template.Spec.Containers[0]
			pods := labels.Set(set.Spec.Template.Labels)
			selects := func(what string, s *metav1.LabelSelector) {
				selector, err := metav1.LabelSelectorAsSelector(s)
				if err != nil || selector.Empty() || !selector.Matches(pods) {
					t.Errorf("%s has selector %v (error %v), which does not match the pod labels %v", what, selector, err, pods)
				}
			}
			hasPort := func(what, port string) {
				if !slices.ContainsFunc(container.Ports, func(p corev1.ContainerPort) bool { return p.Name == port }) {
					t.Errorf("%s refers to port %q, which the pods do not define", what, port)
				}
			}
			selects("the StatefulSet", set.Spec.Selector)
			for _, c := range set.Spec.Template.Spec.TopologySpreadConstraints {
				selects("the spread constraint on "+c.TopologyKey, c.LabelSelector)
			}
			for _, o := range objects {
				what := fmt.Sprintf("%T %s", o, o.GetName())
				if o.GetNamespace() != set.Namespace || set.Namespace == "" {
					t.Errorf("%s is in the namespace %q", what, o.GetNamespace())
				}
				switch o := o.(type) {
				case *corev1.Service:
					selects(what, &metav1.LabelSelector{MatchLabels: o.Spec.Selector})
					for _, p := range o.Spec.Ports {
						hasPort(what, p.TargetPort.StrVal)
					}
				case *policyv1.PodDisruptionBudget:
					selects(what, o.Spec.Selector)
				case *networkingv1.NetworkPolicy:
					selects(what, &o.Spec.PodSelector)
					for _, rule := range o.Spec.Ingress {
						hasPort(what, rule.Ports[0].Port.StrVal)
					}
				case *monitoring.PodMonitor:
					selects(what, &o.Spec.Selector)
					hasPort(what, *o.Spec.PodMetricsEndpoints[0].Port)
				case *certmanager.Certificate:
					issuer := only[*certmanager.Issuer](t, objects, o.Spec.IssuerRef.Name)
					if ca := issuer.Spec.CA; ca != nil {
						only[*certmanager.Certificate](t, objects, ca.SecretName)
					}
				}
			}
			for what, probe := range map[string]*corev1.Probe{"the liveness probe": container.LivenessProbe, "the readiness probe": container.ReadinessProbe} {
				hasPort(what, probe.HTTPGet.Port.StrVal)
			}
			if path := container.LivenessProbe.HTTPGet.Path; path != "/livez" { // any other probe would restart nodes that are waiting for a leader
				t.Errorf("the liveness probe uses %s, want /livez", path)
			}
			for _, m := range container.VolumeMounts {
				inPod := slices.ContainsFunc(set.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
				claimed := slices.ContainsFunc(set.Spec.VolumeClaimTemplates, func(c corev1.PersistentVolumeClaim) bool { return c.Name == m.Name })
				if !inPod && !claimed {
					t.Errorf("there is no volume %q", m.Name)
				}
			}
		})
	}
}

// The addresses in the nodes' flags and certificate match the DNS names that Kubernetes gives the pods.
func TestAddressesMatchPodNames(t *testing.T) {
	objects := build(t, "example")
	set := only[*appsv1.StatefulSet](t, objects, "semanode")
	service := only[*corev1.Service](t, objects, set.Spec.ServiceName)
	if service.Spec.ClusterIP != corev1.ClusterIPNone || !service.Spec.PublishNotReadyAddresses {
		t.Error("the service must be headless and publish pods that are not ready")
	}
	if set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement {
		t.Error("pods must start in parallel: the first cannot become ready without the second")
	}
	var names []string
	for i := range 5 {
		pod := fmt.Sprintf("%s-%d", set.Name, i)
		name := pod + "." + service.Name
		names = append(names, name+":7373")
		flags := settings(set, pod)
		if flags["id"] != pod || flags["raft-advertise"] != names[i] || flags["grpc-advertise"] != name+"."+set.Namespace+".svc:7362" {
			t.Errorf("%s has the wrong ID or advertised addresses: %v", pod, flags)
		}
	}
	var peers []string
	for i := range int(*set.Spec.Replicas) {
		peers = append(peers, fmt.Sprintf("%s-%d=%s", set.Name, i, names[i]))
	}
	flags := settings(set, "semanode-0")
	if flags["peers"] != strings.Join(peers, ",") {
		t.Errorf("--peers = %s, want %v", flags["peers"], peers)
	}
	if flags["join"] != strings.Join(names[len(peers):], ",") {
		t.Errorf("--join = %s, want %v", flags["join"], names[len(peers):])
	}

	restoring := only[*appsv1.StatefulSet](t, build(t, "testdata/restore"), "semanode").Spec.Template.Spec.InitContainers[0]
	if !slices.Contains(restoring.Args, "--peers="+flags["peers"]) {
		t.Errorf("the restore has the arguments %v, want the nodes' --peers", restoring.Args)
	}

	certificate := only[*certmanager.Certificate](t, objects, "semanode")
	if !slices.ContainsFunc(set.Spec.Template.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Secret != nil && v.Secret.SecretName == certificate.Spec.SecretName
	}) {
		t.Errorf("the pods do not mount the secret %s", certificate.Spec.SecretName)
	}
	host, _, _ := net.SplitHostPort(flags["grpc-advertise"])
	_, domain, _ := strings.Cut(host, ".")
	for _, want := range []string{"node.sema", "localhost", "semanode", "semanode.sema.svc", "semanode-ready", "semanode-ready.sema.svc", "*." + domain} {
		if !slices.Contains(certificate.Spec.DNSNames, want) {
			t.Errorf("the certificate lacks the DNS name %s", want)
		}
	}
	if want := []certmanager.KeyUsage{certmanager.UsageServerAuth, certmanager.UsageClientAuth}; !slices.Equal(certificate.Spec.Usages[1:], want) {
		t.Errorf("the certificate's usages are %v, want server and client authentication", certificate.Spec.Usages)
	}
}

// The rules for the Prometheus operator are a copy of ../prometheus/alerts.yaml.
func TestAlertsMatchPrometheusRules(t *testing.T) {
	const file = "components/monitoring/alerts.yaml"
	alerts, err := os.ReadFile("../prometheus/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, groups, _ := strings.Cut(string(alerts), "\ngroups:\n")
	want := `# Generated from ../../../prometheus/alerts.yaml by: go test -run TestAlerts -update
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: semanode
spec:
  groups:
` + strings.ReplaceAll("  "+strings.TrimSuffix(strings.ReplaceAll(groups, "\n", "\n  "), "  "), "\n  \n", "\n\n")
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is out of date (error %v): run go test -run TestAlerts -update", file, err)
	}
}

func TestCronJobRunsUnderLock(t *testing.T) {
	job := decodeFile(t, "example/cronjob.yaml").(*batchv1.CronJob)
	container := job.Spec.JobTemplate.Spec.Template.Spec.Containers[0]
	if !slices.Contains(container.Command, "lock") {
		t.Errorf("the job's command is %v, want semanode lock", container.Command)
	}
}

// The gateway outlives the application, is reachable only from its pod, and has its certificate.
func TestRedisGatewayIsSidecar(t *testing.T) {
	pod := decodeFile(t, "example/redis-gateway.yaml").(*appsv1.Deployment).Spec.Template.Spec
	gateway := pod.InitContainers[0]
	if gateway.RestartPolicy == nil || *gateway.RestartPolicy != corev1.ContainerRestartPolicyAlways {
		t.Error("the gateway must have the restart policy Always, or the application never starts")
	}
	if !slices.Contains(gateway.Args, "--listen=127.0.0.1:6390") {
		t.Errorf("the gateway has the arguments %v, want it to listen on loopback", gateway.Args)
	}
	if probe := gateway.LivenessProbe.HTTPGet; probe.Path != "/livez" || probe.Port.StrVal != gateway.Ports[0].Name {
		t.Errorf("the liveness probe is %v, want /livez on the metrics port", probe)
	}
	certificate := only[*certmanager.Certificate](t, build(t, "example"), "sema-client")
	if v := pod.Volumes[0]; v.Name != gateway.VolumeMounts[0].Name || v.Secret.SecretName != certificate.Spec.SecretName {
		t.Errorf("the gateway does not mount the secret %s", certificate.Spec.SecretName)
	}
}
