# A job that runs under a lock, in any namespace that has a copy of the sema-client secret.
# Add semanode to the image of the job with:
#
#   COPY --from=semanode /semanode /usr/local/bin/
#
# Go, Python and TypeScript programs do not need the binary, because their clients read the same variables.
# In Go, use client.FromEnv.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: nightly-backup
spec:
  schedule: "0 2 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers:
            - name: backup
              image: nightly-backup
              # Waits up to ten minutes for the lock, and skips this run if it is still busy. An unreachable cluster
              # fails the job. If the lock is lost, the command is stopped before another client can acquire it.
              command: [semanode, lock, nightly-backup, --wait, 10m, --conflict-exit-code, "0", --, /backup.sh]
              env:
                - name: SEMANODE_ENDPOINTS
                  value: semanode.sema.svc:7362,semanode-ready.sema.svc:7362
                - name: SEMANODE_TLS_CA
                  value: /sema/ca.crt
                - name: SEMANODE_TLS_CERT
                  value: /sema/tls.crt
                - name: SEMANODE_TLS_KEY
                  value: /sema/tls.key
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: sema
                  mountPath: /sema
                  readOnly: true
          volumes:
            - name: sema
              secret:
                secretName: sema-client
          securityContext: # with the container's settings, this meets the restricted Pod Security level
            runAsNonRoot: true
            runAsUser: 65532 # or the user of your image
            seccompProfile:
              type: RuntimeDefault
          enableServiceLinks: false # service variables would look like semanode settings
