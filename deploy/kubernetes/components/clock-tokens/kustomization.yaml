# Raises the small fencing tokens of a cluster from an earlier release to the current time. This cannot be undone.
# A new cluster does not need it. See docs/guides/fencing-details.md#enabling-clock-tokens.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: semanode
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --clock-tokens
