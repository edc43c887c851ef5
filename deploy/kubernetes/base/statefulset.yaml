apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: semanode
spec:
  replicas: 3 # set another number in the overlay; without this field, an apply would reset existing clusters to 1
  serviceName: semanode
  podManagementPolicy: Parallel # bootstrapping needs all initial members at once
  selector:
    matchLabels:
      app.kubernetes.io/name: semanode
  template:
    metadata:
      labels:
        app.kubernetes.io/name: semanode
    spec:
      containers:
        - name: semanode
          image: semanode
          args:
            - serve
            - --id=$(POD_NAME)
            - --data-dir=/data
            - --raft-addr=:7373
            - --raft-advertise=$(POD_NAME).semanode:7373
            - --grpc-addr=:7362
            - --grpc-advertise=$(POD_NAME).semanode.$(POD_NAMESPACE).svc:7362
            - --metrics-addr=:7390
            # The initial members. Never change this list, even if the membership changes.
            - --peers=semanode-0=semanode-0.semanode:7373,semanode-1=semanode-1.semanode:7373,semanode-2=semanode-2.semanode:7373
            # Pods that scaling up may add. They do not have to exist.
            - --join=semanode-3.semanode:7373,semanode-4.semanode:7373
            - --peer-tls-ca=/tls/ca.crt
            - --tls-client-ca=/tls/ca.crt
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # Turning these variables into flags would restart every pod.
            - name: SEMANODE_ON_QUARANTINE # keeps the container running, so that its data can be saved
              value: wait
            - name: SEMANODE_NAMESPACE # keeps a clone of a new cluster's volumes from starting in another namespace
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # These variables also apply to commands such as "kubectl exec semanode-0 -- semanode members".
            - name: SEMANODE_TLS_CERT
              value: /tls/tls.crt
            - name: SEMANODE_TLS_KEY
              value: /tls/tls.key
            - name: SEMANODE_TLS_CA
              value: /tls/ca.crt
            - name: SEMANODE_ENDPOINTS
              value: localhost:7362
          ports:
            - name: clients
              containerPort: 7362
            - name: raft
              containerPort: 7373
            - name: metrics
              containerPort: 7390
          livenessProbe: # also passes during startup, however long that takes
            httpGet:
              path: /livez
              port: metrics
            timeoutSeconds: 5
          readinessProbe: # paces rolling updates and drains, and never restarts a node
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          resources: # see docs/operating/sizing.md
            requests:
              cpu: 500m
              memory: 1Gi
            limits: # no CPU limit, because throttling causes elections
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: semanode-tls
            defaultMode: 0440
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      automountServiceAccountToken: false
      enableServiceLinks: false # service variables would look like semanode settings
      terminationGracePeriodSeconds: 30 # enough to transfer leadership and drain requests
      topologySpreadConstraints:
        # A pod stays pending rather than put a majority on one machine.
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3 # with fewer usable machines, as during a drain, pods do not share one
          nodeTaintsPolicy: Honor # otherwise a tainted machine counts as empty and blocks scaling up
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: semanode
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway # works without zones; components/zones makes this mandatory
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: semanode
  # Keep the volumes when pods are deleted or the StatefulSet is scaled to zero.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - apiVersion: v1 # the API server adds the type, so Argo CD would report its absence as drift
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: # the storage class determines lock latency, see docs/operating/sizing.md#disks
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
