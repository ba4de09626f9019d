# Adds a gateway to compose.yaml. docs/operate/containers.md explains the first start.

x-gateway: &gateway
  image: "cloakroom:${CLOAKROOM_VERSION:?set it to the tag of the image that you loaded}"
  pull_policy: never
  user: "${GATEWAY_USER:?set it to the UID:GID that owns the folder gateway}"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The second line forbids swap.
  mem_limit: 1g
  memswap_limit: 1g
  ulimits: { core: 0 }

services:
  gateway:
    <<: *gateway
    command: [gateway, run, --config, /etc/cloakroom/gateway.yaml]
    restart: unless-stopped
    # A stopping gateway waits up to 20 seconds for its requests and mails. Compose's default is 10.
    stop_grace_period: 30s
    # The image has no CA certificates, and the provider's certificate needs one.
    environment: { SSL_CERT_FILE: /etc/cloakroom/provider-ca.pem }
    ports: ["127.0.0.1:8300:8300"]
    volumes: ["./gateway:/etc/cloakroom:ro,z"]
  # For `gateway init` and `gateway rotate-keys`, which write to the folder. `up` does not start it.
  gateway-setup:
    <<: *gateway
    profiles: [setup]
    working_dir: /etc/cloakroom
    environment:
      CLOAKROOM_ADDR: https://cloakroom:8200
      CLOAKROOM_OPERATOR_ADDR: cloakroom-0:8201
      CLOAKROOM_CACERT: ca.pem
    volumes: ["./gateway:/etc/cloakroom:z"]
