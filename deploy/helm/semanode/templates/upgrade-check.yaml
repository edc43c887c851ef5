{{- /*
Argo CD also runs a pre-upgrade hook in its first sync, before any ordinary object exists. The job therefore depends
only on other hooks, and its secret is optional.
*/}}
{{- define "semanode.hookPrerequisite" -}}
name: {{ include "semanode.name" . }}-upgrade-check
{{ include "semanode.metadata" . }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-weight: "-1"
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- if and .Values.upgradeCheck.enabled (gt (int .Values.replicas) 0) }}
{{- $name := print (include "semanode.name" .) "-upgrade-check" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "semanode.hookPrerequisite" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "semanode.hookPrerequisite" . | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "semanode.hookPrerequisite" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ quote .Release.Namespace }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  {{- include "semanode.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # fails before Helm's own timeout if the pod cannot start
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "semanode.jobPodMetadata" (dict "root" . "job" "upgrade-check") | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      {{- include "semanode.pod" . | nindent 6 }}
      containers:
        - name: upgrade-check
          args:
            - helm-check
            - --selector=app.kubernetes.io/name=semanode,app.kubernetes.io/instance={{ .Release.Name }}
            - --replicas={{ .Values.replicas }}
            - --initial-members={{ .Values.initialMembers }}
            - --template-hash={{ include "semanode.templateHash" . }}
            - {{ print "--override=" .Values.upgradeCheck.override | quote }}
          {{- include "semanode.jobContainer" . | nindent 10 }}
      {{- if .Values.tls.enabled }}
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            {{- $secrets := .Values.tls.existingSecrets }}
            secretName: {{ coalesce $secrets.upgradeCheck $secrets.nodes $name | quote }}
            defaultMode: 288 # 0440
            optional: true
      {{- end }}
{{- end }}
