# Three nodes on one machine, to try things out. Clients log in as `default` with this password:
#   export HOLDFAST_REQUIREPASS=PASSWORD
#   podman-compose -f deploy/compose.yaml up -d   (or docker compose)
#            from the host                from other containers
#   Redis    127.0.0.1:7379 to 7381       node1:7379
#   Kafka    127.0.0.1:9379 to 9381       node1:9092
#   libSQL   127.0.0.1:10379 to 10381     node1:8080
#   /ui      127.0.0.1:8379 to 8381       node1:8379
# The status of all nodes:
#   docker compose -f deploy/compose.yaml exec node1 holdfast status --server node1:7379
x-node: &node
  image: holdfast
  build:
    context: ..
    dockerfile: deploy/Containerfile
  restart: on-failure
  stop_grace_period: 30s
  ulimits:
    nofile: 65536

x-settings: &settings
  HOLDFAST_PEERS: 1=node1:17379,2=node2:17379,3=node3:17379
  HOLDFAST_CLUSTER_ID: compose
  HOLDFAST_GUARD_FILE: /var/tmp/holdfast.guard # containers that restart on empty volumes form no new cluster
  HOLDFAST_REQUIREPASS: ${HOLDFAST_REQUIREPASS:?set it to the password that clients will use}
  HOLDFAST_PEER_SECRET: compose-cluster-${HOLDFAST_REQUIREPASS} # applications on this network reach the peer ports too
  HOLDFAST_SQL_LISTEN: 0.0.0.0:8080
  HOLDFAST_KAFKA_LISTEN: 0.0.0.0:9092
  HOLDFAST_KAFKA_SECOND_LISTEN: 0.0.0.0:9093 # for the host; each node advertises its published port

services:
  node1:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ID: 1
      HOLDFAST_PEER_LISTEN: node1:17379
      HOLDFAST_KAFKA_SECOND_ADVERTISE: 127.0.0.1:9379
    command: ["--listen", "node1:7379"]
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:8379:8379", "127.0.0.1:9379:9093", "127.0.0.1:10379:8080"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ID: 2
      HOLDFAST_PEER_LISTEN: node2:17379
      HOLDFAST_KAFKA_SECOND_ADVERTISE: 127.0.0.1:9380
    command: ["--listen", "node2:7379"]
    ports: ["127.0.0.1:7380:7379", "127.0.0.1:8380:8379", "127.0.0.1:9380:9093", "127.0.0.1:10380:8080"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment:
      <<: *settings
      HOLDFAST_ID: 3
      HOLDFAST_PEER_LISTEN: node3:17379
      HOLDFAST_KAFKA_SECOND_ADVERTISE: 127.0.0.1:9381
    command: ["--listen", "node3:7379"]
    ports: ["127.0.0.1:7381:7379", "127.0.0.1:8381:8379", "127.0.0.1:9381:9093", "127.0.0.1:10381:8080"]
    volumes: ["node3:/data"]

volumes:
  node1:
  node2:
  node3:
