# Redis Cluster with three primaries in one service. Each slot has its own volume.
#
#   docker stack deploy -c redis-cluster.yml cache
#
# Form the cluster once, when all tasks run: README.md has the command.
version: "3.8"

services:
  db:
    image: redis:7
    # With `appendfsync always`, a write is on the disk before it is acknowledged.
    command: redis-server --cluster-enabled yes --protected-mode no --appendonly yes --appendfsync always
    volumes: ["data:/data"]
    deploy:
      replicas: 3
      placement: {constraints: [node.role == worker]}
      labels:
        # Members remember each other by address, so each slot must keep its own.
        swarmnet.address.default: keep

volumes:
  data:
    name: "cache_data-{{.Task.Slot}}"
