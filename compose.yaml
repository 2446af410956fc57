# Three regions with three nodes each on one machine, for trying Atoll (docs/operations/containers.md#three-regions-with-compose):
#
#   docker compose up --detach --wait
#
# The cluster has no users, so its ports are published only to this machine.
name: atoll

x-container: &container
  image: atoll
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  # Each node is named like its container's host.
  command:
    - sh
    - -c
    - >-
      exec atolld --node "$$(hostname)" --data "/var/lib/atoll/$$(hostname)"
      --topology /etc/atoll/topology.toml --config /etc/atoll/atolld.toml
      --secret-key "/etc/atoll/keys/$$(hostname).key"
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 30s

services:
  # This service creates the topology file and the keys, unless the volume already has them. It also makes the
  # nodes announce their published ports to cluster clients and Sentinel clients.
  setup:
    <<: *container
    build: {context: ., dockerfile: Containerfile}
    command:
      - sh
      - -ec
      - |
        atoll topology init /var/lib/atoll --regions eu,us,ap --nodes 3
        grep -qF '[cluster_port.announce]' /var/lib/atoll/atolld.toml || echo '
        [cluster_port.announce]
        eu-1 = "127.0.0.1:13001"
        eu-2 = "127.0.0.1:13002"
        eu-3 = "127.0.0.1:13003"
        us-1 = "127.0.0.1:13101"
        us-2 = "127.0.0.1:13102"
        us-3 = "127.0.0.1:13103"
        ap-1 = "127.0.0.1:13201"
        ap-2 = "127.0.0.1:13202"
        ap-3 = "127.0.0.1:13203"' >>/var/lib/atoll/atolld.toml
        grep -qF '[sentinel.announce]' /var/lib/atoll/atolld.toml || echo '
        [sentinel.announce]
        eu-1 = "127.0.0.1:7001"
        eu-2 = "127.0.0.1:7002"
        eu-3 = "127.0.0.1:7003"
        us-1 = "127.0.0.1:7101"
        us-2 = "127.0.0.1:7102"
        us-3 = "127.0.0.1:7103"
        ap-1 = "127.0.0.1:7201"
        ap-2 = "127.0.0.1:7202"
        ap-3 = "127.0.0.1:7203"' >>/var/lib/atoll/atolld.toml
        grep -qF '[sentinel_port.announce]' /var/lib/atoll/atolld.toml || echo '
        [sentinel_port.announce]
        eu-1 = "127.0.0.1:13031"
        eu-2 = "127.0.0.1:13032"
        eu-3 = "127.0.0.1:13033"
        us-1 = "127.0.0.1:13131"
        us-2 = "127.0.0.1:13132"
        us-3 = "127.0.0.1:13133"
        ap-1 = "127.0.0.1:13231"
        ap-2 = "127.0.0.1:13232"
        ap-3 = "127.0.0.1:13233"' >>/var/lib/atoll/atolld.toml
        grep -qF '[replica_port.announce]' /var/lib/atoll/atolld.toml || echo '
        [replica_port.announce]
        eu-1 = "127.0.0.1:13061"
        eu-2 = "127.0.0.1:13062"
        eu-3 = "127.0.0.1:13063"
        us-1 = "127.0.0.1:13161"
        us-2 = "127.0.0.1:13162"
        us-3 = "127.0.0.1:13163"
        ap-1 = "127.0.0.1:13261"
        ap-2 = "127.0.0.1:13262"
        ap-3 = "127.0.0.1:13263"' >>/var/lib/atoll/atolld.toml
    volumes: ["cluster:/var/lib/atoll"]
    network_mode: none
    healthcheck: {disable: true}

  eu-1:
    <<: *node
    hostname: eu-1
    ports: ["127.0.0.1:7001:7000", "127.0.0.1:8001:8000", "127.0.0.1:13001:13000",
            "127.0.0.1:13031:13030", "127.0.0.1:13061:13060"]
    volumes: ["eu-1:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  eu-2:
    <<: *node
    hostname: eu-2
    ports: ["127.0.0.1:7002:7000", "127.0.0.1:8002:8000", "127.0.0.1:13002:13000",
            "127.0.0.1:13032:13030", "127.0.0.1:13062:13060"]
    volumes: ["eu-2:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  eu-3:
    <<: *node
    hostname: eu-3
    ports: ["127.0.0.1:7003:7000", "127.0.0.1:8003:8000", "127.0.0.1:13003:13000",
            "127.0.0.1:13033:13030", "127.0.0.1:13063:13060"]
    volumes: ["eu-3:/var/lib/atoll", "cluster:/etc/atoll:ro"]

  us-1:
    <<: *node
    hostname: us-1
    ports: ["127.0.0.1:7101:7000", "127.0.0.1:8101:8000", "127.0.0.1:13101:13000",
            "127.0.0.1:13131:13030", "127.0.0.1:13161:13060"]
    volumes: ["us-1:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  us-2:
    <<: *node
    hostname: us-2
    ports: ["127.0.0.1:7102:7000", "127.0.0.1:8102:8000", "127.0.0.1:13102:13000",
            "127.0.0.1:13132:13030", "127.0.0.1:13162:13060"]
    volumes: ["us-2:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  us-3:
    <<: *node
    hostname: us-3
    ports: ["127.0.0.1:7103:7000", "127.0.0.1:8103:8000", "127.0.0.1:13103:13000",
            "127.0.0.1:13133:13030", "127.0.0.1:13163:13060"]
    volumes: ["us-3:/var/lib/atoll", "cluster:/etc/atoll:ro"]

  ap-1:
    <<: *node
    hostname: ap-1
    ports: ["127.0.0.1:7201:7000", "127.0.0.1:8201:8000", "127.0.0.1:13201:13000",
            "127.0.0.1:13231:13030", "127.0.0.1:13261:13060"]
    volumes: ["ap-1:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  ap-2:
    <<: *node
    hostname: ap-2
    ports: ["127.0.0.1:7202:7000", "127.0.0.1:8202:8000", "127.0.0.1:13202:13000",
            "127.0.0.1:13232:13030", "127.0.0.1:13262:13060"]
    volumes: ["ap-2:/var/lib/atoll", "cluster:/etc/atoll:ro"]
  ap-3:
    <<: *node
    hostname: ap-3
    ports: ["127.0.0.1:7203:7000", "127.0.0.1:8203:8000", "127.0.0.1:13203:13000",
            "127.0.0.1:13233:13030", "127.0.0.1:13263:13060"]
    volumes: ["ap-3:/var/lib/atoll", "cluster:/etc/atoll:ro"]

volumes:
  cluster:
  eu-1:
  eu-2:
  eu-3:
  us-1:
  us-2:
  us-3:
  ap-1:
  ap-2:
  ap-3:
