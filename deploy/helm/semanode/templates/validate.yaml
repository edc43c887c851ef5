{{- /* The checks that values.schema.json cannot express, or not with a helpful message. */ -}}
{{- $replicas := int .Values.replicas }}
{{- $initial := int .Values.initialMembers }}

{{- /* Without lookup, as under Argo CD, the upgrade check and the immutable claim template reject this change. */}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" (include "semanode.name" .)) }}
{{- $recorded := dig "metadata" "annotations" "semanode.io/initial-members" $initial $claim | int }}
{{- if ne $recorded $initial }}
{{- fail (printf "initialMembers cannot change from %d to %d, because the volumes belong to a cluster with that identity: set it to %d" $recorded $initial $recorded) }}
{{- end }}

{{- /* A stopped cluster cannot report its members to the upgrade check, but each member has a claim. */}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "semanode.name" .) }}
{{- $starts := and (gt $replicas 0) (eq (dig "spec" "replicas" 0 $set | int) 0) }}
{{- $nextClaim := printf "data-%s-%d" (include "semanode.name" .) $replicas }}
{{- if and $starts (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $nextClaim) }}
{{- fail (printf "the claim %s would have no pod: start with as many replicas as the cluster had, or delete the claim if its member was removed" $nextClaim) }}
{{- end }}

{{- $paused := gt (dig "spec" "updateStrategy" "rollingUpdate" "partition" 0 $set | int) 0 }}
{{- if and $paused (gt $replicas 0) }}
{{- fail "the StatefulSet's rollout is paused, so an upgrade would restart no pod: finish the rollback, which sets the partition to 0 (see docs/operating/helm.md#roll-back)" }}
{{- end }}

{{- if and (gt $replicas 0) (lt $replicas $initial) }}
{{- fail "replicas is less than initialMembers: use at least 3 replicas, or install a single node with --set replicas=1,initialMembers=1" }}
{{- end }}

{{- if and (eq $initial 1) (gt $replicas 1) }}
{{- fail "a release with initialMembers=1 cannot grow, because its node would bootstrap a second cluster after losing its volume: set replicas=1, or restore a backup into a new release" }}
{{- end }}

{{- if and .Values.restore (gt $replicas $initial) }}
{{- fail (printf "only the initial members can restore a backup: set replicas=%d, and scale up after the restore" $initial) }}
{{- end }}

{{- if and (include "semanode.usesCertManager" .) (not (.Capabilities.APIVersions.Has "cert-manager.io/v1")) }}
{{- fail "TLS needs certificates, but cert-manager is not installed: install it, or set tls.existingSecrets.nodes (for helm template, pass --api-versions cert-manager.io/v1)" }}
{{- end }}

{{- $secrets := .Values.tls.existingSecrets }}
{{- $hasJobSecret := or $secrets.upgradeCheck $secrets.backup }}
{{- if and $hasJobSecret (not $secrets.nodes) }}
{{- fail "the certificates of the jobs and the nodes must come from one CA: also set tls.existingSecrets.nodes" }}
{{- end }}

{{- if and .Values.backup.enabled (not .Values.backup.existingClaim) }}
{{- fail "backups need a volume: create a PersistentVolumeClaim, and set backup.existingClaim to its name" }}
{{- end }}

{{- /* A node does not start with an invalid access file. */}}
{{- $issuer := include "semanode.issuer" . }}
{{- if and $issuer (not .Values.tls.enabled) }}
{{- fail "service account tokens need TLS: set tls.enabled=true, or remove serviceAccountTokens.issuer" }}
{{- end }}
{{- $owners := dict }}
{{- range $name, $application := .Values.applications }}
{{- if not $.Values.tls.enabled }}
{{- fail "access tokens need TLS: set tls.enabled=true, or remove the applications" }}
{{- end }}
{{- range $hash := $application.tokenHashes }}
{{- if hasKey $owners $hash }}
{{- fail (printf "the applications %s and %s have the same token hash: create a token for each with semanode token new" (get $owners $hash) $name) }}
{{- end }}
{{- $_ := set $owners $hash $name }}
{{- end }}
{{- range $account := $application.serviceAccounts }}
{{- if not $issuer }}
{{- fail (printf "the application %s has serviceAccounts, but their issuer is unknown: set serviceAccountTokens.issuer" $name) }}
{{- end }}
{{- if hasKey $owners $account }}
{{- fail (printf "the applications %s and %s have the same service account %s: give each its own" (get $owners $account) $name $account) }}
{{- end }}
{{- $_ := set $owners $account $name }}
{{- end }}
{{- end }}
