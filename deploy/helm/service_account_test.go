package helm_test

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const (
	someIssuer  = "serviceAccountTokens.issuer=https://issuer.example.com"
	someAccount = "applications.billing.serviceAccounts={billing/api}"

	serviceAccountSection = "Use a service account"
)

// documentedPod returns the pod of the manual's section on service accounts.
func documentedPod(t *testing.T) corev1.Pod {
	t.Helper()
	page, err := os.ReadFile("../../docs/operating/helm.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "### "+serviceAccountSection)
	_, example, _ := strings.Cut(section, "```yaml\n")
	example, _, _ = strings.Cut(example, "```")
	pod := corev1.Pod{}
	pod.APIVersion = "v1"
	pod.Kind = "Pod"
	must(t, yaml.UnmarshalStrict([]byte(example), &pod.Spec))
	return pod
}

func TestServiceAccountsReachTheAccessFile(t *testing.T) {
	objects := render(t, someIssuer, someAccount)
	if got := rightsOn(parseAccessFile(t, objects).ByName("billing"), "billing/invoice"); got != "read acquire" {
		t.Errorf("billing has the permissions %q, want read and acquire", got)
	}
	token := documentedPod(t).Spec.Volumes[0].Projected.Sources[0].ServiceAccountToken
	expectContains(t, only[*corev1.ConfigMap](t, objects).Data["access.yaml"],
		`url: "https://issuer.example.com"`, `audience: "`+token.Audience+`"`, `subject: "system:serviceaccount:billing:api"`)
	if *token.ExpirationSeconds != 24*60*60 {
		t.Errorf("the manual's token lasts %d s, want a day", *token.ExpirationSeconds)
	}
}

func TestServiceAccountsRestartNoPod(t *testing.T) {
	before := only[*appsv1.StatefulSet](t, render(t, someIssuer)).Spec.Template
	after := only[*appsv1.StatefulSet](t, render(t, someIssuer, someAccount)).Spec.Template
	if !reflect.DeepEqual(before, after) {
		t.Error("a new service account changes the pod template")
	}
}

// "helm upgrade --reuse-values" omits the values that the chart of the first install lacked.
func TestChartToleratesMissingServiceAccountValues(t *testing.T) {
	if !reflect.DeepEqual(render(t, someToken, "serviceAccountTokens=null"), render(t, someToken)) {
		t.Error("the objects differ from those with the default values")
	}
}

// The check treats a new issuer and a new image like any other restart, so one upgrade can set both.
func TestUpgradeCheckIgnoresIssuerAndImage(t *testing.T) {
	argsWithoutHash := func(values ...string) []string {
		args := only[*batchv1.Job](t, render(t, values...)).Spec.Template.Spec.Containers[0].Args
		return slices.DeleteFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--template-hash=") })
	}
	if got, want := argsWithoutHash(someIssuer, "image.tag=v2"), argsWithoutHash(); !slices.Equal(got, want) {
		t.Errorf("the check has the arguments %q, want %q", got, want)
	}
}

// TestServiceAccountTokens runs the manual's commands and its pod, with tokens from the real API server.
func TestServiceAccountTokens(t *testing.T) {
	h := newHost(t)
	h.Publish("v1.0.0", "v1.0.1")
	h.Run(h.installCommand())
	h.Run("kubectl create namespace billing")
	t.Cleanup(func() { h.Run("kubectl delete namespace billing") })
	h.Run("kubectl -n billing create serviceaccount api && kubectl -n billing create serviceaccount other")
	h.done("installed")

	h.Run(strings.Replace(h.docs(serviceAccountSection)[0], "--reuse-values", "--reuse-values --set image.tag=v1.0.1", 1))
	h.Run("kubectl -n sema rollout status statefulset/semanode")
	expectContains(t, h.field("pod/semanode-0", ".spec.containers[0].image"), ":v1.0.1")
	h.done("issuer and image set in one upgrade")

	h.lockFromPod("api", corev1.PodSucceeded)
	expectContains(t, h.lockFromPod("other", corev1.PodFailed), `no identity in the access file has the subject "system:serviceaccount:billing:other"`)
	h.done("pods ran")

	h.Run("kubectl -n billing create token api --audience semanode.sema.svc > billing.token")
	h.Run("kubectl -n billing create token api > default.token")
	h.wantFailure(asBilling+"list billing/ --token-file default.token", "another audience")
	h.Run("kubectl -n billing delete serviceaccount api")
	h.Run(asBilling + "list billing/") // as the manual warns
	h.withoutRestarts(func() { h.Run(h.docs("Revoke an application's access")[0]) })
	h.Await(asBilling + "list billing/ 2>&1 | grep -q 'no identity'")
	h.done("access revoked")
}

// lockFromPod runs the documented pod with a service account until it has the wanted phase, and returns its log.
func (h *host) lockFromPod(account string, want corev1.PodPhase) string {
	h.t.Helper()
	pod := documentedPod(h.t)
	pod.Name = account
	pod.Spec.ServiceAccountName = strings.Replace(pod.Spec.ServiceAccountName, "api", account, 1)
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Spec.Containers[0].Image = "registry.example.com/semanode:v1.0.0"
	pod.Spec.Containers[0].Args = []string{"lock", "billing/report", "--", "semanode", "version"}
	h.write("application.yaml", toYAML(h.t, pod))
	h.Run("kubectl -n billing create -f application.yaml")

	getPhase := fmt.Sprintf("kubectl -n billing get pod %s -o 'jsonpath={.status.phase}'", account)
	h.Await(getPhase + " | grep -qE 'Succeeded|Failed'")
	log := h.Run("kubectl -n billing logs " + account)
	if phase := h.Run(getPhase); phase != string(want) {
		h.t.Fatalf("the pod of %s has the phase %s, want %s:\n%s", account, phase, want, log)
	}
	return log
}
