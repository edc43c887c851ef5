# Requires the node counts of any two zones to differ by at most one. Machines without a zone label
# are not used.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: semanode
    patch: |
      - op: test
        path: /spec/template/spec/topologySpreadConstraints/1/topologyKey
        value: topology.kubernetes.io/zone
      - op: replace
        path: /spec/template/spec/topologySpreadConstraints/1/whenUnsatisfiable
        value: DoNotSchedule
