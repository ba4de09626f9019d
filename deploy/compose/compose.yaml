# Three nodes on one machine. docs/operate/containers.md explains the first start.

name: cloakroom

x-node: &node
  image: "cloakroom:${CLOAKROOM_VERSION:?set it to the tag of the image that you loaded}"
  pull_policy: never
  # With an empty volume, a node waits for `node init` or `node join`.
  entrypoint: [/usr/bin/cloakroom-node]
  command: [--wait, --config, /etc/cloakroom/node.yaml]
  restart: unless-stopped
  # A node takes up to 150 seconds to hand over its data and finish its requests.
  stop_grace_period: 180s
  user: "65532:65532"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/run/cloakroom:uid=65532,gid=65532,mode=0755,size=1m"]
  # The node sizes itself by this limit. The second line forbids swap.
  mem_limit: 1g
  memswap_limit: 1g
  ulimits: { memlock: -1, core: 0 }
  # A sealed node is unhealthy. Do not restart it for that: it would forget its shares.
  healthcheck:
    test: [CMD, cloakroom, health, --node]
    interval: 10s
    timeout: 5s
  networks:
    default: { aliases: [cloakroom] }

services:
  cloakroom-0:
    <<: *node
    environment: { NODE_NAME: cloakroom-0 }
    ports: ["127.0.0.1:8200:8200"]
    volumes: ["data-0:/var/lib/cloakroom", "./node.yaml:/etc/cloakroom/node.yaml:ro,z"]
  cloakroom-1:
    <<: *node
    environment: { NODE_NAME: cloakroom-1 }
    ports: ["127.0.0.1:8210:8200"]
    volumes: ["data-1:/var/lib/cloakroom", "./node.yaml:/etc/cloakroom/node.yaml:ro,z"]
  cloakroom-2:
    <<: *node
    environment: { NODE_NAME: cloakroom-2 }
    ports: ["127.0.0.1:8220:8200"]
    volumes: ["data-2:/var/lib/cloakroom", "./node.yaml:/etc/cloakroom/node.yaml:ro,z"]

volumes:
  data-0:
  data-1:
  data-2:
