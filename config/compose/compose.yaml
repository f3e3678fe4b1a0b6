# Three nodes with TLS, users, an archive and a schema gate: see docs/compose.md.

name: quire

x-node: &node
  image: ${IMAGE:-quire}
  restart: unless-stopped
  stop_grace_period: 15s
  mem_limit: ${MEMORY:-1g}
  environment:
    QUIRE_CLUSTER: quire-1:9001,quire-2:9001,quire-3:9001
    QUIRE_SECRET_FILE: /secret/secret
    QUIRE_SCHEMA__DIR: /schema
    # A node whose gate has failed keeps its vote.
    QUIRE_SCHEMA__WHEN_GATE_FAILS: wait

x-schema: &schema
  type: bind
  source: ${SCHEMA:?the directory of the build, such as ./v1}
  target: /schema
  read_only: true
  # Otherwise a mistyped source is mounted as an empty directory.
  bind: {create_host_path: false}

services:
  quire-1:
    <<: *node
    hostname: quire-1
    ports: ["127.0.0.1:9001:9001"]
    volumes: ["data-1:/data", "secret:/secret:ro", "backups:/backups", *schema]

  quire-2:
    <<: *node
    hostname: quire-2
    ports: ["127.0.0.1:9002:9001"]
    volumes: ["data-2:/data", "secret:/secret:ro", "backups:/backups", *schema]

  quire-3:
    <<: *node
    hostname: quire-3
    ports: ["127.0.0.1:9003:9001"]
    volumes: ["data-3:/data", "secret:/secret:ro", "backups:/backups", *schema]

volumes:
  data-1:
  data-2:
  data-3:
  # `docker compose down --volumes` keeps these two.
  secret: {external: true, name: quire-secret}
  backups: {external: true, name: quire-backups}
