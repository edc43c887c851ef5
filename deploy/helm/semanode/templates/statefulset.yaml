{{- $template := include "semanode.podTemplate" . | fromYaml }}
{{- $_ := set $template.metadata.annotations "semanode.io/template-hash" (include "semanode.templateHash" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "semanode.name" . }}
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "semanode.name" . }}
  podManagementPolicy: Parallel # bootstrapping needs all initial members at once
  selector:
    matchLabels:
      {{- include "semanode.selector" . | nindent 6 }}
  template:
    {{- toYaml $template | nindent 4 }}
  # Keep the volumes when the release is uninstalled or scaled down.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - apiVersion: v1 # the API server adds the type, so Argo CD would report its absence as drift
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations: # a claim template is immutable, so Kubernetes rejects a change of the cluster's identity
          semanode.io/initial-members: {{ quote .Values.initialMembers }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
