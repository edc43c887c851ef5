# A client certificate for this namespace. An access file can match its common name.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: sema-client
spec:
  secretName: sema-client
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  usages: [digital signature, client auth]
  commonName: jobs
  issuerRef:
    name: semanode
