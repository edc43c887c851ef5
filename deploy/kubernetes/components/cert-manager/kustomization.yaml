# Certificates from cert-manager. They use a dedicated CA, because any certificate that it issues for
# node.sema can join the cluster. Nodes load a renewed certificate within two minutes, without a restart.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - authority.yaml
  - nodes.yaml
  - clients.yaml
