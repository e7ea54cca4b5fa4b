# A chain of three on one host. From the repository's root:
#
#   docker build -f examples/deploy/Dockerfile -t chainring:local .
#   cd examples/deploy
#   docker run --rm chainring:local plan chain --data /var/lib/chainring --without-passwords \
#       --listen 0.0.0.0 --host node-1 --host node-2 --host node-3 > cluster/cluster.toml
#   sudo chown -R 1000 cluster
#   docker compose --profile init up init-1 init-2 init-3
#   docker compose up -d
#   docker compose exec node-1 chainring status --config /etc/chainring/cluster.toml
#   redis-cli -p 6380 set greeting hello
#
# `plan` gives the cluster a number of its own; cluster/cluster.toml shows what it prints. The
# image's user, 1000, writes to ./cluster: `init` records each store there, and creates cluster.key,
# which has to stay secret.
#
# Creating the stores is a separate step, so that a node whose volume is lost does not start empty.
# There are no users, because the ports are published on loopback only.
#
# SENTINEL and CLUSTER name the nodes node-1 to node-3, which only containers of this project can
# resolve. From the host, use a plain client on 127.0.0.1:6380 to 6382.
x-node: &node
  image: chainring:local
  pull_policy: never
  restart: unless-stopped
  stop_signal: SIGTERM
  # A node waits up to 25 s for the commands that it has accepted.
  stop_grace_period: 30s
  ulimits: { nofile: 65536 }
  # A node takes three quarters of this. It needs 512 MiB, or 5 GiB for the largest commands.
  mem_limit: 1g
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
    ports: ["127.0.0.1:6380:6379"]
  node-2:
    <<: *node
    command: [node, --config, /etc/chainring/cluster.toml, --id, "2"]
    volumes: ["./cluster:/etc/chainring", "data-2:/var/lib/chainring"]
    ports: ["127.0.0.1:6381:6379"]
  node-3:
    <<: *node
    command: [node, --config, /etc/chainring/cluster.toml, --id, "3"]
    volumes: ["./cluster:/etc/chainring", "data-3:/var/lib/chainring"]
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
