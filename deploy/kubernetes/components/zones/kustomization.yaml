# Requires an even spread across at least three zones. Machines without a zone label are not used.
#
# The spread across machines becomes a preference. If no zone has a majority, no machine has one, and
# requiring both would leave pods pending where zones differ in size.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: semanode
    patch: |
      - op: test
        path: /spec/template/spec/topologySpreadConstraints/0/whenUnsatisfiable
        value: DoNotSchedule
      - op: replace
        path: /spec/template/spec/topologySpreadConstraints/0/topologyKey
        value: topology.kubernetes.io/zone
      - op: replace
        path: /spec/template/spec/topologySpreadConstraints/1/topologyKey
        value: kubernetes.io/hostname
