{{- if .Values.backup.enabled }}
{{- $name := print (include "semanode.name" .) "-backup" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  {{- include "semanode.metadata" . | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  suspend: {{ or .Values.restore (eq (int .Values.replicas) 0) }}
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 1800 # a stuck job would block all later ones
      template:
        metadata:
          {{- include "semanode.jobPodMetadata" (dict "root" . "job" "backup") | nindent 10 }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          {{- include "semanode.pod" . | nindent 10 }}
          containers:
            - name: backup
              args: [snapshot, save, /backups/sema.backup, "--rotate={{ .Values.backup.keep }}"]
              {{- include "semanode.jobContainer" . | nindent 14 }}
              volumeMounts:
                - name: backups
                  mountPath: /backups
                {{- if .Values.tls.enabled }}
                - name: tls
                  mountPath: /tls
                  readOnly: true
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ quote .Values.backup.existingClaim }}
            {{- if .Values.tls.enabled }}
            - name: tls
              secret:
                {{- $secrets := .Values.tls.existingSecrets }}
                secretName: {{ coalesce $secrets.backup $secrets.nodes $name | quote }}
                defaultMode: 288 # 0440
            {{- end }}
{{- end }}
