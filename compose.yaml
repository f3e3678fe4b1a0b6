# A cluster of three: `docker compose up --build`, then
#
#   docker compose exec quire-1 quire sql --create shop
#
# Plain text and no users, on a network of its own: no port is published.
# docs/compose.md has a recipe with TLS, users, an archive and a schema gate.

x-node: &node
  # No `image`: services that build one tag at the same time fail with "already exists".
  build: .
  restart: unless-stopped
  stop_grace_period: 15s
  environment:
    QUIRE_CLUSTER: quire-1:9001,quire-2:9001,quire-3:9001
    QUIRE_INSECURE: "true"

services:
  quire-1:
    <<: *node
    hostname: quire-1
    volumes: ["data-1:/data"]

  quire-2:
    <<: *node
    hostname: quire-2
    volumes: ["data-2:/data"]

  quire-3:
    <<: *node
    hostname: quire-3
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
