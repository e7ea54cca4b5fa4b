# A chain of three on one host, of one image. The cluster file is in a directory of its own, ./cluster, because it is
# written to: `init --write` names each node's store in it, and `join` and `forget` replace it.
#
#   docker build -f examples/deploy/Dockerfile -t chainring:local .
#   docker run --rm chainring:local plan chain --data /var/lib/chainring --without-passwords \
#       --host node-1=172.28.0.11 --host node-2=172.28.0.12 --host node-3=172.28.0.13 \
#       > examples/deploy/cluster/cluster.toml
#   chown -R 1000 examples/deploy/cluster                      # the image's user
#   (init-1 makes ./cluster/cluster.key, which all nodes share: keep it secret)
#   docker compose -f examples/deploy/compose.yaml --profile init up init-1 init-2 init-3
#   docker compose -f examples/deploy/compose.yaml up -d
#   docker compose -f examples/deploy/compose.yaml exec node-1 chainring status --config /etc/chainring/cluster.toml
#   redis-cli -p 6380 set greeting hello
#
# Making the stores is a step of its own on purpose: a node whose volume was lost must not come back with an empty one.
# There are no users, because nobody but this host reaches these nodes: their ports are open on loopback only.
# SENTINEL and CLUSTER name the nodes by their addresses in 172.28.0.0/24. A Linux host reaches those; with Docker Desktop
# (macOS, Windows) the host does not. There, use a plain client on 127.0.0.1:6380 to 6382, or run Sentinel and cluster
# clients in a container on the network `chain`.
# (./cluster/cluster.toml is what `plan` prints here; it is in the repository so that the file can be looked at.)
x-node: &node
  image: chainring:local
  pull_policy: never
  restart: unless-stopped
  stop_signal: SIGTERM
  ulimits: { nofile: 65536 }
x-init: &init
  image: chainring:local
  pull_policy: never
  profiles: [init]
  healthcheck: { disable: true }

services:
  node-1:
    <<: *node
    command: [node, --config, /etc/chainring/cluster.toml, --id, "1"]
    volumes: ["./cluster:/etc/chainring", "data-1:/var/lib/chainring"]
    networks: { chain: { ipv4_address: 172.28.0.11 } }
    ports: ["127.0.0.1:6380:6379"]
  node-2:
    <<: *node
    command: [node, --config, /etc/chainring/cluster.toml, --id, "2"]
    volumes: ["./cluster:/etc/chainring", "data-2:/var/lib/chainring"]
    networks: { chain: { ipv4_address: 172.28.0.12 } }
    ports: ["127.0.0.1:6381:6379"]
  node-3:
    <<: *node
    command: [node, --config, /etc/chainring/cluster.toml, --id, "3"]
    volumes: ["./cluster:/etc/chainring", "data-3:/var/lib/chainring"]
    networks: { chain: { ipv4_address: 172.28.0.13 } }
    ports: ["127.0.0.1:6382:6379"]
  init-1:
    <<: *init
    command: [init, --write, --config, /etc/chainring/cluster.toml, --id, "1"]
    volumes: ["./cluster:/etc/chainring", "data-1:/var/lib/chainring"]
  init-2:
    <<: *init
    command: [init, --write, --config, /etc/chainring/cluster.toml, --id, "2"]
    volumes: ["./cluster:/etc/chainring", "data-2:/var/lib/chainring"]
  init-3:
    <<: *init
    command: [init, --write, --config, /etc/chainring/cluster.toml, --id, "3"]
    volumes: ["./cluster:/etc/chainring", "data-3:/var/lib/chainring"]

volumes: { data-1: {}, data-2: {}, data-3: {} }
networks:
  chain:
    ipam: { config: [{ subnet: 172.28.0.0/24 }] }
