# PostgreSQL on a local volume. The task stays with its data, and `swarmnet volume move` takes both to another node.
#
#   head -c 24 /dev/urandom | base64 | docker secret create postgres_password -
#   docker stack deploy -c postgres.yml shop
version: "3.8"

services:
  db:
    image: postgres:15
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
    secrets: [postgres_password]
    volumes: ["data:/var/lib/postgresql/data"]
    # The database may take this long to write its files before it is killed.
    stop_grace_period: 2m
    healthcheck:
      test: pg_isready --host 127.0.0.1
      interval: 2s
      start_period: 2m
    deploy:
      # Leave this out in a swarm of one node.
      placement: {constraints: [node.role == worker]}

secrets:
  postgres_password: {external: true}

volumes:
  data:
