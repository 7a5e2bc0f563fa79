# A reverse proxy at an address that moves to another node when its node fails. Point your DNS name at it.
#
#   FLOATING_ADDRESS=10.20.20.200 docker stack deploy -c floating-proxy.yml edge
version: "3.8"

services:
  proxy:
    image: nginx
    configs: [{source: nginx, target: /etc/nginx/nginx.conf}]
    # The proxy sees each client's own address, without host mode or the PROXY protocol.
    ports: ["80:80"]
    deploy:
      # The replicas are spread over the nodes, so one of them survives the loss of a node.
      replicas: 2
      update_config: {order: start-first}
      labels:
        # Take a free address in the subnet of your nodes, outside the range of DHCP.
        swarmnet.publish.floating: ${FLOATING_ADDRESS:?name a free address}
        # nginx does not start unless the name `app` resolves.
        swarmnet.after: app

  # The app publishes no port, so clients reach it only through the proxy.
  app:
    image: nginx
    deploy: {replicas: 2}

configs:
  # After a change of this file, deploy again: the proxies are updated one after the other.
  nginx: {file: ./floating-proxy.conf}
