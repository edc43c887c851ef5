{{- if .Values.monitoring.enabled }}
{{- $metadata := include "semanode.metadata" . | fromYaml }}
{{- $_ := merge $metadata (dict "name" (include "semanode.name" .) "labels" (.Values.monitoring.labels | default dict)) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "semanode.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings: # the alerts identify a cluster by job and a node by instance
        - targetLabel: job
          sourceLabels: [__meta_kubernetes_namespace]
          replacement: sema-$1/{{ .Release.Name }}
        - targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name]
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- toYaml $metadata | nindent 2 }}
spec:
  {{- /* Without any target, SemaNoLeader has no namespace to keep, so it gets that of the release. */}}
  {{- $absent := `absent(up{job=~"sema(-.+)?"})` }}
  {{- $labeled := printf `label_replace(%s, "namespace", %q, "", "")` $absent .Release.Namespace }}
  {{- .Files.Get "files/alerts.yaml" | replace $absent $labeled | nindent 2 }}
{{- end }}
{{- end }}
