apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: semanode-root
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: semanode-ca
spec:
  isCA: true
  commonName: Sema
  secretName: semanode-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Never # keeps issued certificates valid when the CA is renewed
  issuerRef:
    name: semanode-root
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: semanode
spec:
  ca:
    secretName: semanode-ca
