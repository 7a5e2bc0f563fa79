# Three members of etcd in one service. Each slot has its own name and its own volume.
#
#   ETCD_IMAGE=… docker stack deploy -c etcd.yml kv
#
# To go down to two members, remove the member of the highest slot first: `etcdctl member remove`.
# `docker service scale kv_db=2` then stops that slot.
version: "3.8"

services:
  db:
    # Any image with etcd and etcdctl.
    image: ${ETCD_IMAGE:-etcd:3}
    command: etcd
    # The members find each other by these names, whichever addresses they get.
    hostname: "etcd{{.Task.Slot}}"
    environment:
      ETCD_NAME: "etcd{{.Task.Slot}}"
      ETCD_DATA_DIR: /var/lib/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://etcd{{.Task.Slot}}:2380"
      ETCD_ADVERTISE_CLIENT_URLS: "http://etcd{{.Task.Slot}}:2379"
      ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
    volumes: ["data:/var/lib/etcd"]
    deploy:
      replicas: 3
      placement: {constraints: [node.role == worker]}

volumes:
  data:
    name: "kv_data-{{.Task.Slot}}"
