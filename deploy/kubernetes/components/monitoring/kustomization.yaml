# A PodMonitor and alerts for the Prometheus operator. Prometheus must select these objects
# (podMonitorSelector and ruleSelector) and run in the namespace "monitoring", the only one that the
# network policy admits. The job label is sema-NAMESPACE, and the instance label is the pod name.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - pod-monitor.yaml
  - alerts.yaml
  - network-policy.yaml
