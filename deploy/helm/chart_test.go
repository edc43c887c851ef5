package helm_test

import (
	"crypto/x509"
	"maps"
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
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
)

var (
	someHash  = "sha256:" + strings.Repeat("0", 64)
	someToken = "applications.billing.tokenHashes={" + someHash + "}"
)

// releaseNames maps difficult release names to the names of their StatefulSets. These results must never change,
// because an existing release would lose its volumes.
var releaseNames = map[string]string{
	"semanode":                    "semanode",
	"semanode-ready":              "semanode-ready-semanode",
	"locks":                       "locks-semanode",
	"locks-semanode":              "locks-semanode-semanode",
	"true":                        "true-semanode",
	"1.5":                         "semanode-1-5-9f29a130",
	"1-5":                         "semanode-1-5-eb81b29e",
	strings.Repeat("a", 36):       strings.Repeat("a", 36) + "-semanode",
	strings.Repeat("a", 53):       "semanode-" + strings.Repeat("a", 27) + "-abe346a7",
	strings.Repeat("a", 52) + "b": "semanode-" + strings.Repeat("a", 27) + "-3ea359f9",
}

func TestChartPassesLint(t *testing.T) {
	_, err := helm(t, "lint", "--strict", "semanode", "--set", allFeatures+",tls.existingSecrets.nodes=tls")
	must(t, err)
}

func TestReleasesCanShareNamespace(t *testing.T) {
	namespace := strings.Repeat("1", 63)
	owners := map[string]string{}
	for release, want := range releaseNames {
		objects := renderRelease(t, release, namespace, allFeatures)
		if got := only[*appsv1.StatefulSet](t, objects).Name; got != want {
			t.Errorf("release %s has the name %s, want %s", release, got, want)
		}
		for _, o := range objects {
			if other, taken := owners[id(o)]; taken {
				t.Errorf("the releases %s and %s both have %s", release, other, id(o))
			}
			owners[id(o)] = release
			if o.GetNamespace() != namespace {
				t.Errorf("%s is in the namespace %q", id(o), o.GetNamespace())
			}
			checkName(t, o)
		}
	}
}

func checkName(t *testing.T, o object) {
	t.Helper()
	if problems := validation.IsDNS1035Label(o.GetName()); problems != nil {
		t.Errorf("%s: %v", id(o), problems)
	}
	switch o.(type) {
	case *appsv1.StatefulSet, *batchv1.CronJob: // their controllers append 11 characters, and use the result as a label
		if len(o.GetName()) > 52 {
			t.Errorf("the name of %s is longer than 52 characters", id(o))
		}
	}
}

// Every selector matches the nodes of its release, and neither its jobs nor the nodes of another release.
func TestSelectorsMatchOnlyOwnNodes(t *testing.T) {
	objects := renderRelease(t, "locks", "sema", allFeatures, `podLabels.app\.kubernetes\.io/instance=ignored`,
		`jobPodLabels.app\.kubernetes\.io/name=semanode`)
	set := only[*appsv1.StatefulSet](t, objects)
	selector := set.Spec.Selector.MatchLabels
	if !labels.SelectorFromSet(selector).Matches(labels.Set(set.Spec.Template.Labels)) {
		t.Errorf("%v does not match the nodes", selector)
	}
	others := []object{only[*batchv1.Job](t, objects), only[*batchv1.CronJob](t, objects), only[*appsv1.StatefulSet](t, render(t))}
	for _, o := range others {
		if labels.SelectorFromSet(selector).Matches(labels.Set(podTemplate(o).Labels)) {
			t.Errorf("%v matches the pods of %s", selector, id(o))
		}
	}
	for _, o := range objects {
		if podTemplate(o) != nil {
			continue
		}
		text := toYAML(t, o)
		if strings.Count(text, "app.kubernetes.io/name: semanode\n") != strings.Count(text, "app.kubernetes.io/instance: locks\n") {
			t.Errorf("%s has a selector without the release:\n%s", id(o), text)
		}
	}
	want := "--selector=app.kubernetes.io/name=semanode,app.kubernetes.io/instance=locks"
	if args := only[*batchv1.Job](t, objects).Spec.Template.Spec.Containers[0].Args; !slices.Contains(args, want) {
		t.Errorf("the upgrade check has the arguments %v, want %s", args, want)
	}
}

func TestCertificateCoversAllAddresses(t *testing.T) {
	objects := renderRelease(t, "locks", "team", "tls.clusterDomain=k8s.example")
	var names []string
	for _, c := range all[*certmanager.Certificate](objects) {
		names = append(names, c.Spec.DNSNames...)
		if c.Spec.IssuerRef.Kind != "" {
			t.Errorf("%s has an issuer of kind %s, want one in its namespace", id(c), c.Spec.IssuerRef.Kind)
		}
	}
	certificate := x509.Certificate{DNSNames: names}
	for _, host := range []string{"locks-semanode", "locks-semanode-ready", "locks-semanode-4.locks-semanode"} {
		must(t, certificate.VerifyHostname(host+".team.svc"))
		must(t, certificate.VerifyHostname(host+".team.svc.k8s.example"))
	}
}

func TestClockTokensAreOptIn(t *testing.T) {
	for values, want := range map[string]bool{
		allFeatures:        false,
		"clockTokens=null": false, // as after an upgrade that reuses the values of an older chart
		"clockTokens=true": true,
	} {
		args := only[*appsv1.StatefulSet](t, render(t, values)).Spec.Template.Spec.Containers[0].Args
		if got := slices.Contains(args, "--clock-tokens"); got != want {
			t.Errorf("%s: the nodes have --clock-tokens: %v, want %v", values, got, want)
		}
	}
}

// The upgrade check relies on the hash to detect whether pods restart.
func TestTemplateHashChangesOnlyWithPods(t *testing.T) {
	before := only[*appsv1.StatefulSet](t, render(t)).Spec.Template
	for values, restarts := range map[string]bool{
		"replicas=0":                         false,
		"replicas=5":                         false,
		someToken:                            false,
		allFeatures:                          false,
		"upgradeCheck.override=skip-1":       false,
		"image.jobsTag=v2":                   false,
		platformValues:                       false,
		"image.tag=v2":                       true,
		someIssuer:                           true,
		"podAnnotations.restart=now":         true,
		"resources.limits.memory=2Gi":        true,
		"extraEnv[0].name=SEMANODE_INSECURE": true,
	} {
		objects := render(t, values)
		after := only[*appsv1.StatefulSet](t, objects).Spec.Template
		if changed := !reflect.DeepEqual(before, after); changed != restarts {
			t.Errorf("%s: the pod template changed: %v, want %v", values, changed, restarts)
		}
		hash := after.Annotations["semanode.io/template-hash"]
		if changed := hash != before.Annotations["semanode.io/template-hash"]; changed != restarts {
			t.Errorf("%s: the hash changed: %v, want %v", values, changed, restarts)
		}
		for _, job := range all[*batchv1.Job](objects) {
			if args := job.Spec.Template.Spec.Containers[0].Args; !slices.Contains(args, "--template-hash="+hash) {
				t.Errorf("%s: the upgrade check has the arguments %v, want the hash %s", values, args, hash)
			}
		}
	}
}

func TestUpgradeCheckDependsOnlyOnHooks(t *testing.T) {
	var hooks []string
	objects := render(t)
	for _, o := range objects {
		if isHook(o) {
			hooks = append(hooks, id(o)+" "+o.GetAnnotations()["helm.sh/hook"]+" "+o.GetAnnotations()["helm.sh/hook-weight"])
		}
	}
	slices.Sort(hooks)
	want := []string{
		"Job/semanode-upgrade-check pre-upgrade ",
		"Role/semanode-upgrade-check pre-upgrade -1",
		"RoleBinding/semanode-upgrade-check pre-upgrade -1",
		"ServiceAccount/semanode-upgrade-check pre-upgrade -1",
	}
	if !slices.Equal(hooks, want) {
		t.Errorf("got the hooks %q, want %q", hooks, want)
	}
	for _, volume := range only[*batchv1.Job](t, objects).Spec.Template.Spec.Volumes {
		if optional := volume.Secret.Optional; optional == nil || !*optional {
			t.Errorf("the secret %s is not optional", volume.Secret.SecretName)
		}
	}
	listPods := []rbacv1.PolicyRule{{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"list"}}}
	if rules := only[*rbacv1.Role](t, objects).Rules; !reflect.DeepEqual(rules, listPods) {
		t.Errorf("the role has the rules %v, want %v", rules, listPods)
	}
}

func TestValuesRemoveObjects(t *testing.T) {
	for values, kinds := range map[string]string{
		"replicas=0":                    "Job Role RoleBinding ServiceAccount",
		"upgradeCheck.enabled=false":    "Job Role RoleBinding ServiceAccount",
		"tls.enabled=false":             "Certificate ConfigMap Issuer",
		"tls.existingSecrets.nodes=tls": "Certificate Issuer",
		"networkPolicy.enabled=false":   "NetworkPolicy",
		"monitoring.alerts=false":       "PrometheusRule",
	} {
		for _, o := range render(t, allFeatures, values) {
			if slices.Contains(strings.Fields(kinds), o.GetObjectKind().GroupVersionKind().Kind) {
				t.Errorf("%s: the release still has %s", values, id(o))
			}
		}
	}
}

func TestPodsMountTheirOwnCertificates(t *testing.T) {
	for values, want := range map[string][3]string{ // of the nodes, the upgrade check and the backup
		"tls.enabled=true":              {"semanode-tls", "semanode-upgrade-check", "semanode-backup"},
		"tls.existingSecrets.nodes=all": {"all", "all", "all"},
		"tls.existingSecrets.nodes=a,tls.existingSecrets.upgradeCheck=b,tls.existingSecrets.backup=c": {"a", "b", "c"},
		"tls.enabled=false": {},
	} {
		objects := render(t, allFeatures, values)
		var got [3]string
		for i, o := range []object{only[*appsv1.StatefulSet](t, objects), only[*batchv1.Job](t, objects), only[*batchv1.CronJob](t, objects)} {
			for _, volume := range podTemplate(o).Spec.Volumes {
				if volume.Secret != nil {
					got[i] = volume.Secret.SecretName
				}
			}
		}
		if got != want {
			t.Errorf("%s: the pods mount %q, want %q", values, got, want)
		}
	}
}

// The tests with a real cluster enforce the restricted level. This one also runs without a cluster.
func TestPodsAreRestricted(t *testing.T) {
	for values, wantIDs := range map[string]bool{"platformAssignsIDs=false": true, "platformAssignsIDs=true": false} {
		for _, o := range render(t, allFeatures, "restore=true", values) {
			pod := podTemplate(o)
			if pod == nil {
				continue
			}
			security := pod.Spec.SecurityContext
			if !*security.RunAsNonRoot || security.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault {
				t.Errorf("%s: %s has the security context %v", values, id(o), security)
			}
			for _, field := range []*int64{security.RunAsUser, security.RunAsGroup, security.FSGroup} {
				if (field != nil) != wantIDs {
					t.Errorf("%s: %s has the security context %v", values, id(o), security)
				}
			}
			for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
				dropsAll := slices.Equal(c.SecurityContext.Capabilities.Drop, []corev1.Capability{"ALL"})
				if *c.SecurityContext.AllowPrivilegeEscalation || !dropsAll {
					t.Errorf("%s: container %s has the security context %v", values, c.Name, c.SecurityContext)
				}
			}
		}
	}
}

func TestValuesReachObjects(t *testing.T) {
	objects := render(t, allFeatures, "restore=true,restoreArgs={--generation=200},originalNamespace=old,storage.className=fast",
		"nodeSelector.pool=locks,tolerations[0].key=locks,priorityClassName=high,imagePullSecrets[0].name=pull",
		"monitoring.labels.release=prometheus,monitoring.namespace=observability,image.tag=old,image.jobsTag=new")
	for _, o := range objects {
		if pod := podTemplate(o); pod != nil {
			expectContains(t, toYAML(t, pod), "pool: locks", "key: locks", "priorityClassName: high", "name: pull")
		}
	}
	expectContains(t, toYAML(t, only[*appsv1.StatefulSet](t, objects)), "--generation=200", "value: old", "storageClassName: fast", "semanode:old")
	expectContains(t, toYAML(t, only[*batchv1.Job](t, objects)), "semanode:new")
	expectContains(t, toYAML(t, only[*batchv1.CronJob](t, objects)), "semanode:new", "--rotate=7", "suspend: true")
	expectContains(t, toYAML(t, only[*monitoring.PodMonitor](t, objects)), "release: prometheus")
	expectContains(t, toYAML(t, only[*monitoring.PrometheusRule](t, objects)), "release: prometheus")
	expectContains(t, toYAML(t, all[*networkingv1.NetworkPolicy](objects)), "kubernetes.io/metadata.name: observability")
}

func TestInvalidValuesFail(t *testing.T) {
	invalid := map[string]string{ // the values, and a part of the error
		"replica=5":                    "replica",
		"replicas=-1":                  "replicas",
		"replicas=1":                   "--set replicas=1,initialMembers=1",
		"initialMembers=1":             "cannot grow",
		"initialMembers=2":             "initialMembers",
		"replicas=5,restore=true":      "set replicas=3",
		"placement=racks":              "placement",
		"storage.class=fast":           "class",
		"backup.enabled=true":          "backup.existingClaim",
		"backup.keep=0":                "keep",
		"tls.existingSecrets.backup=b": "also set tls.existingSecrets.nodes",

		"applications.billing.prefixes={a/}":                             "tokenHashes",
		"applications.billing.tokenHashes={sema_abc}":                    "tokenHashes",
		"applications.sema:nodes.tokenHashes={" + someHash + "}":         "sema:nodes",
		someToken + ",applications.other.tokenHashes={" + someHash + "}": "billing and other have the same token hash",
		someToken + ",applications.billing.rights={admin}":               "rights",
		someToken + ",applications.billing.prefixes={a\tb}":              "prefixes",
		someToken + ",applications.billing.limits.burst=5":               "requests-per-second",
		someToken + ",tls.enabled=false":                                 "access tokens need TLS",

		someAccount:                       "set serviceAccountTokens.issuer",
		someIssuer + ",tls.enabled=false": "service account tokens need TLS",
		someIssuer + ",applications.billing.serviceAccounts={api}":                           "serviceAccounts",
		someIssuer + "," + someAccount + ",applications.other.serviceAccounts={billing/api}": "billing and other have the same service account",
	}
	for _, values := range slices.Sorted(maps.Keys(invalid)) {
		_, err := template(t, "semanode", "sema", values)
		if err == nil {
			t.Errorf("the chart accepted %s", values)
			continue
		}
		_, message, _ := strings.Cut(err.Error(), "\n") // the first line repeats the values
		expectContains(t, message, invalid[values])
	}
}

func TestMissingCertManagerFails(t *testing.T) {
	_, err := helm(t, "template", "semanode", "semanode")
	if err == nil || !strings.Contains(err.Error(), "cert-manager is not installed") {
		t.Errorf("got %v, want an error about cert-manager", err)
	}
}

func expectContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}
