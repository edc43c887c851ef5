{{/*
The name of the StatefulSet, and the prefix of all other names. It is part of the cluster's identity, so the result for
a release must never change. It is a valid service name of at most 45 characters, because a CronJob's name, which adds
"-backup", can have 52. Different releases get different names.
*/}}
{{- define "semanode.name" -}}
{{- if eq .Release.Name "semanode" -}}
semanode
{{- else if regexMatch "^[a-z][-a-z0-9]{0,35}$" .Release.Name -}}
{{ .Release.Name }}-semanode
{{- else -}}
semanode-{{ .Release.Name | replace "." "-" | trunc 27 }}-{{ sha256sum .Release.Name | trunc 8 }}
{{- end -}}
{{- end }}

{{/* The labels that select the nodes' pods. */}}
{{- define "semanode.selector" -}}
app.kubernetes.io/name: semanode
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end }}

{{/* The namespace and labels of every object. Pods do not get them, because a new chart version would restart them. */}}
{{- define "semanode.metadata" -}}
namespace: {{ quote .Release.Namespace }}
labels:
  {{- include "semanode.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | quote }}
{{- end }}

{{/* The initial members. Like the name, this list is part of the cluster's identity. */}}
{{- define "semanode.peers" -}}
{{- $name := include "semanode.name" . -}}
{{- range $i := until (int .Values.initialMembers) -}}
{{ if $i }},{{ end }}{{ $name }}-{{ $i }}={{ $name }}-{{ $i }}.{{ $name }}:7373
{{- end -}}
{{- end }}

{{/* The DNS names of both services and of the pods, separated by commas. */}}
{{- define "semanode.hosts" -}}
{{- $name := include "semanode.name" . -}}
{{- $namespace := .Release.Namespace -}}
{{- $hosts := list $name (print $name "-ready") -}}
{{- range $host := list $name (print $name "-ready") (print "*." $name) -}}
{{- $short := printf "%s.%s.svc" $host $namespace -}}
{{- $hosts = concat $hosts (list $short (print $short "." $.Values.tls.clusterDomain)) -}}
{{- end -}}
{{ join "," $hosts }}
{{- end }}

{{/* Not empty if cert-manager issues the certificates. */}}
{{- define "semanode.usesCertManager" -}}
{{ if and .Values.tls.enabled (not .Values.tls.existingSecrets.nodes) }}true{{ end }}
{{- end }}

{{/* The issuer of service account tokens, or nothing. After "helm upgrade --reuse-values", the parent value may be nil. */}}
{{- define "semanode.issuer" -}}
{{ (.Values.serviceAccountTokens).issuer | default "" }}
{{- end }}

{{/* The audience that service account tokens must have. */}}
{{- define "semanode.audience" -}}
{{ include "semanode.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "semanode.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "semanode.tlsEnv" -}}
- name: SEMANODE_TLS_CERT
  value: /tls/tls.crt
- name: SEMANODE_TLS_KEY
  value: /tls/tls.key
- name: SEMANODE_TLS_CA
  value: /tls/ca.crt
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "semanode.container" -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The fields that the containers of both jobs share. */}}
{{- define "semanode.jobContainer" -}}
image: {{ .Values.image.repository }}:{{ coalesce .Values.image.jobsTag .Values.image.tag .Chart.AppVersion }}
{{ include "semanode.container" . }}
resources: {{ toJson .Values.jobResources }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - name: SEMANODE_ENDPOINTS
    value: {{ include "semanode.name" . }}.{{ .Release.Namespace }}.svc:7362
  {{- if .Values.tls.enabled }}
  {{- include "semanode.tlsEnv" . | nindent 2 }}
  {{- end }}
{{- end }}

{{/*
The metadata of a job's pod. The arguments are the root context and the job's name. The labels must not match the nodes'
selector. Both values are missing if an upgrade reuses those of an earlier chart.
*/}}
{{- define "semanode.jobPodMetadata" -}}
{{- $own := dict "app.kubernetes.io/name" (print "semanode-" .job) "app.kubernetes.io/instance" .root.Release.Name -}}
labels: {{ merge $own (.root.Values.jobPodLabels | default dict) | toJson }}
{{- with .root.Values.jobPodAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The items of imagePullSecrets. Other charts define the global value, and list either names or objects in it. */}}
{{- define "semanode.pullSecrets" -}}
{{- $secrets := .Values.imagePullSecrets | default (.Values.global).imagePullSecrets }}
{{- if kindIs "slice" $secrets }}
{{- range $secrets }}
- name: {{ if kindIs "map" . }}{{ quote .name }}{{ else }}{{ quote . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all pods share. */}}
{{- define "semanode.pod" -}}
enableServiceLinks: false # service variables would look like semanode settings
{{- $security := .Values.podSecurityContext }}
{{- if .Values.platformAssignsIDs }}
{{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
securityContext: {{ toJson $security }}
{{- with include "semanode.pullSecrets" . }}
imagePullSecrets: {{- . }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
