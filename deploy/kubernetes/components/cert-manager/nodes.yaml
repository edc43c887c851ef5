# One certificate for all nodes.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: semanode
spec:
  secretName: semanode-tls
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  commonName: semanode
  dnsNames:
    - node.sema # marks this as a node certificate
    - localhost
    - semanode
    - semanode.sema.svc
    - semanode-ready
    - semanode-ready.sema.svc
    - "*.semanode.sema.svc" # the pods
  issuerRef:
    name: semanode
