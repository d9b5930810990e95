# Three members on one machine, for development. Clients connect to localhost:2379, 22379 and 32379.
#   docker compose -f deploy/compose.yaml up --wait
name: etched

x-member: &member
  image: ${ETCHED_IMAGE:-localhost/etched:0.2.0}
  # This user owns /var/lib/etched in the image, and so the volumes that are mounted there.
  user: "65532:65532"
  restart: unless-stopped
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 5s
    timeout: 10s
    start_period: 30s

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/etched
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
  ETCD_AUTO_COMPACTION_RETENTION: 1h

services:
  a:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: a
      ETCD_ADVERTISE_CLIENT_URLS: http://a:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://a:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data-a:/var/lib/etched"]
  b:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: b
      ETCD_ADVERTISE_CLIENT_URLS: http://b:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://b:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["data-b:/var/lib/etched"]
  c:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: c
      ETCD_ADVERTISE_CLIENT_URLS: http://c:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://c:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["data-c:/var/lib/etched"]

volumes:
  data-a:
  data-b:
  data-c:
