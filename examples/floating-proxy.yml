# A reverse proxy at an address that moves to another node when its node fails. Point your DNS name at it.
#
#   FLOATING_ADDRESS=10.20.20.200 docker stack deploy -c floating-proxy.yml edge
version: "3.8"

services:
  proxy:
    image: traefik:v3
    command:
      - --providers.swarm.exposedByDefault=false
      - --entryPoints.web.address=:80
      - --accessLog
      - --ping
    # Traefik answers 404 until it has read its routes. A new task gets clients only after its first check.
    healthcheck:
      test: [CMD, traefik, healthcheck, --ping]
      interval: 5s
    read_only: true
    # The proxy sees each client's own address, without host mode or the PROXY protocol.
    ports: ["80:80"]
    deploy:
      # The replicas are spread over the nodes, so one of them survives the loss of a node.
      replicas: 2
      update_config: {order: start-first}
      labels:
        # Take a free address in the subnet of your nodes, outside the range of DHCP.
        swarmnet.publish.floating: ${FLOATING_ADDRESS:?name a free address}
        # Traefik finds the apps through a read-only socket, so it needs neither root's socket nor a manager.
        swarmnet.api: read

  # The app publishes no port, so clients reach it only through the proxy.
  app:
    image: nginx
    deploy:
      replicas: 2
      labels:
        traefik.enable: "true"
        traefik.http.routers.app.rule: PathPrefix(`/`)
        traefik.http.services.app.loadbalancer.server.port: "80"
        # Traefik calls the service's VIP, which stays the same when its tasks change.
        traefik.swarm.lbswarm: "true"
