# Makes each pod wait for a backup before it starts. See docs/operating/kubernetes.md#restore-a-backup-on-kubernetes.
# Remove this component once the nodes are running: a restore never overwrites a volume, so the pods
# could not restart.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: semanode
    patch: |
      - op: add
        path: /spec/template/spec/initContainers
        value:
          - name: restore
            image: semanode
            stdin: true
            stdinOnce: true
            args:
              - snapshot
              - restore
              - /dev/stdin
              - --id=$(POD_NAME)
              - --data-dir=/data
              - --peers=semanode-0=semanode-0.semanode:7373,semanode-1=semanode-1.semanode:7373,semanode-2=semanode-2.semanode:7373
            env:
              - name: POD_NAME
                valueFrom:
                  fieldRef:
                    fieldPath: metadata.name
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
            volumeMounts:
              - name: data
                mountPath: /data
