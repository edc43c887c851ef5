# An application that uses a Redis lock library, with the gateway as a sidecar. It can run in any
# namespace that has a copy of the sema-client secret. See docs/clients/redis.md#deployment.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: billing
  template:
    metadata:
      labels:
        app.kubernetes.io/name: billing
    spec:
      containers:
        - name: billing
          image: billing
          env:
            - name: LOCK_REDIS_URL # use your application's setting
              value: redis://127.0.0.1:6390
          securityContext:
            runAsUser: 65532 # or the user of your image
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
      initContainers:
        - name: redis-gateway
          image: registry.example.com/semanode:v1.0.0
          restartPolicy: Always # starts before the application and stops after it has released its locks
          args:
            - redis-gateway
            - --listen=127.0.0.1:6390
            - --endpoints=semanode.sema.svc:7362,semanode-ready.sema.svc:7362
            - --tls-ca=/sema/ca.crt
            - --tls-cert=/sema/tls.crt
            - --tls-key=/sema/tls.key
            - --metrics-addr=:7390
          ports:
            - name: sema-metrics
              containerPort: 7390
          # Add a readiness probe for /readyz only if the pod should get no traffic while Sema is down.
          startupProbe:
            httpGet:
              path: /livez
              port: sema-metrics
            periodSeconds: 1
            failureThreshold: 30
          livenessProbe:
            httpGet:
              path: /livez
              port: sema-metrics
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
            limits:
              memory: 512Mi
          securityContext:
            runAsUser: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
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
      securityContext: # with the containers' settings, this meets the restricted Pod Security level
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      enableServiceLinks: false # service variables would look like semanode settings
