# The headless service for nodes and Sema clients. It includes pods that are not ready, because nodes must find each
# other to become ready, and clients choose a working node automatically.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "semanode.name" . }}
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "semanode.selector" . | nindent 4 }}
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
  name: {{ include "semanode.name" . }}-ready
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "semanode.selector" . | nindent 4 }}
  ports:
    - name: clients
      port: 7362
      targetPort: clients
