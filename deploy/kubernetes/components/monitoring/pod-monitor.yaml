apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: semanode
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: semanode
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings: # the alerts identify a cluster by job and a node by instance
        - targetLabel: job
          sourceLabels: [__meta_kubernetes_namespace]
          replacement: sema-$1
        - targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name]
