# The headless service for nodes and Sema clients, which treat each address as a separate endpoint.
# It includes pods that are not ready, because nodes must find each other to become ready and clients
# choose a working node automatically.
apiVersion: v1
kind: Service
metadata:
  name: semanode
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: semanode
  ports:
    - name: clients
      port: 7362
      targetPort: clients
    - name: raft
      port: 7373
      targetPort: raft
---
# A single address that routes to a ready node, for curl, browsers and proxies, and as the clients' second endpoint.
apiVersion: v1
kind: Service
metadata:
  name: semanode-ready
spec:
  selector:
    app.kubernetes.io/name: semanode
  ports:
    - name: clients
      port: 7362
      targetPort: clients
