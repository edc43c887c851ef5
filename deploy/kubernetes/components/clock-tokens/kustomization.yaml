# Starts the fencing tokens at the current time, above those of earlier clusters. This cannot be undone.
# See docs/guides/fencing.md#clock-tokens.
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
