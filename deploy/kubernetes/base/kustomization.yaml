# A three-node Sema cluster. Customize it in an overlay such as ../example.
# See deploy/kubernetes/README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: sema # also part of the DNS names in the nodes' certificate
labels:
  - pairs:
      app.kubernetes.io/name: semanode
resources:
  - statefulset.yaml
  - services.yaml
  - disruption-budget.yaml
  - network-policy.yaml
