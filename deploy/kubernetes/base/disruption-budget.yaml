# Evict one node at a time, and none while another node is not ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: semanode
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: semanode
