# Only Sema nodes can reach the Raft port. Any pod can reach the client port. Kubelet probes are not
# subject to network policies, and components/monitoring admits Prometheus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: semanode
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: semanode
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: raft
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: semanode
    - ports:
        - port: clients
