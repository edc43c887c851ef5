{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "semanode.name" . }}
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "semanode.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: raft
      from:
        - podSelector:
            matchLabels:
              {{- include "semanode.selector" . | nindent 14 }}
    - ports:
        - port: clients
{{- if or .Values.monitoring.enabled .Values.networkPolicy.allowMetrics }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "semanode.name" . }}-monitoring
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "semanode.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ quote .Values.monitoring.namespace }}
{{- end }}
{{- end }}
