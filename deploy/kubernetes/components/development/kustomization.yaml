# Lets the pods run on fewer than three machines. The loss of one machine can then stop the cluster.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: semanode
    patch: |
      - op: remove
        path: /spec/template/spec/topologySpreadConstraints/0/minDomains
