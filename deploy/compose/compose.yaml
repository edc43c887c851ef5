# A three-node Sema cluster with TLS on one host. See deploy/compose/README.md.
# docker-compose 1.29 also works, but lacks "--wait" and "cp", and names containers like sema_n1_1.

x-restricted: &restricted
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: {driver: json-file, options: {max-size: 10m, max-file: "5"}}

x-certificate: &certificate
  <<: *restricted
  image: &image "${SEMA_IMAGE:-semanode:latest}"
  network_mode: none
  environment: {SEMANODE_DIR: /data, SEMANODE_CA: /ca/ca.pem, SEMANODE_CA_KEY: /ca/ca-key.pem}
  depends_on: {cert-ca: {condition: service_completed_successfully}}

x-node: &node
  <<: *restricted
  image: *image
  command: serve
  restart: unless-stopped
  stop_grace_period: 30s # time to transfer leadership and drain requests
  mem_limit: 512m # enough for about 700,000 locks
  depends_on:
    cert-nodes: {condition: service_completed_successfully}
    cert-client: {condition: service_completed_successfully}

x-settings: &settings
  SEMANODE_RAFT_ADDR: :7373
  SEMANODE_GRPC_ADDR: :7362
  SEMANODE_METRICS_ADDR: :7390
  SEMANODE_PEERS: n1=n1:7373,n2=n2:7373,n3=n3:7373
  SEMANODE_JOIN: n1:7373,n2:7373,n3:7373 # lets a node rejoin after losing its volume
  SEMANODE_ON_QUARANTINE: wait # a quarantined node stays up and unhealthy instead of restarting forever
  SEMANODE_TLS_CERT: /etc/semanode/nodes.pem
  SEMANODE_TLS_KEY: /etc/semanode/nodes-key.pem
  SEMANODE_TLS_CLIENT_CA: /etc/semanode/ca.pem
  SEMANODE_PEER_TLS_CA: /etc/semanode/ca.pem
  # Used by commands run in the container, such as "docker compose exec n1 semanode list".
  SEMANODE_ENDPOINTS: n1:7362,n2:7362,n3:7362
  SEMANODE_TLS_CA: /etc/semanode/ca.pem

services:
  n1:
    <<: *node
    environment: {<<: *settings, SEMANODE_ID: n1, SEMANODE_GRPC_ADVERTISE: "n1:7362"}
    ports: ["127.0.0.1:7361:7362"]
    volumes: ["n1:/data", "nodes:/etc/semanode:ro"]
  n2:
    <<: *node
    environment: {<<: *settings, SEMANODE_ID: n2, SEMANODE_GRPC_ADVERTISE: "n2:7362"}
    ports: ["127.0.0.1:7362:7362"]
    volumes: ["n2:/data", "nodes:/etc/semanode:ro"]
  n3:
    <<: *node
    environment: {<<: *settings, SEMANODE_ID: n3, SEMANODE_GRPC_ADVERTISE: "n3:7362"}
    ports: ["127.0.0.1:7363:7362"]
    volumes: ["n3:/data", "nodes:/etc/semanode:ro"]

  # These services create the certificates on the first start and renew them on later starts when due.
  cert-ca:
    <<: *certificate
    command: cert ca --keep
    volumes: ["ca:/data"]
    depends_on: []
  cert-nodes:
    <<: *certificate
    command: cert node nodes --keep --with-ca --host n1 --host n2 --host n3
    volumes: ["ca:/ca:ro", "nodes:/data"]
  cert-client:
    <<: *certificate
    command: cert client jobs --keep --with-ca
    volumes: ["ca:/ca:ro", "client:/data"]

  # An example job that runs under a lock: "docker compose run --rm job". A container in another
  # project needs the same environment and volumes, and the network sema_default.
  job:
    <<: *restricted
    profiles: [job]
    build: {context: job, args: {SEMA_IMAGE: *image}}
    init: true
    user: "65532" # only this user and root can read the client's key
    environment: &client
      SEMANODE_ENDPOINTS: n1:7362,n2:7362,n3:7362
      SEMANODE_TLS_CA: /etc/semanode/ca.pem
      SEMANODE_TLS_CERT: /etc/semanode/jobs.pem
      SEMANODE_TLS_KEY: /etc/semanode/jobs-key.pem
    volumes: ["client:/etc/semanode:ro"]
    entrypoint: semanode lock nightly-backup --
    command: ["sh", "-c", "echo backing up under token $$SEMA_TOKEN"]
    depends_on: {cert-client: {condition: service_completed_successfully}}

  # The gateway for Redis lock libraries: "docker compose --profile redis up -d". It has no TLS and no
  # password, so every program on this host and every container on this network can take locks through it.
  # See docs/clients/redis.md#security.
  redis-gateway:
    <<: *restricted
    profiles: [redis]
    image: *image
    command: redis-gateway --listen :6390 --insecure --metrics-addr :7390
    restart: unless-stopped
    mem_limit: 512m
    healthcheck: {disable: true} # the image's check is for nodes
    environment: *client
    ports: ["127.0.0.1:6390:6390"]
    volumes: ["client:/etc/semanode:ro"]
    depends_on: {cert-client: {condition: service_completed_successfully}}

  # Start these with "docker compose --profile monitoring up -d". Grafana is at http://127.0.0.1:3000/.
  prometheus:
    <<: *restricted
    profiles: [monitoring]
    image: prom/prometheus:v3.16.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    command: --config.file=/etc/prometheus/prometheus.yaml --storage.tsdb.path=/prometheus
    volumes:
      - ./monitoring/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ../prometheus/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus
  grafana:
    <<: *restricted
    read_only: false # Grafana unpacks plugins at startup
    profiles: [monitoring]
    image: grafana/grafana:13.3.1
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment: # anonymous read-only access, no accounts
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/sema.json
    volumes:
      - ./monitoring/datasource.yaml:/etc/grafana/provisioning/datasources/sema.yaml:ro
      - ./monitoring/dashboards.yaml:/etc/grafana/provisioning/dashboards/sema.yaml:ro
      - ../grafana/sema.json:/var/lib/grafana/dashboards/sema.json:ro

volumes: {n1: , n2: , n3: , ca: , nodes: , client: , prometheus: }
