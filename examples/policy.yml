# Three tiers on one network: only web may call api, and only api may call db.
#
#   docker stack deploy -c policy.yml tiers
#
# Policy labels stand below `deploy`, because they belong to the service. busybox stands in for your images.
version: "3.8"

services:
  web:
    image: busybox
    command: httpd -f -p 80
    # A policy does not limit the clients of a published port; swarmnet.publish.allow does.
    ports: ["8081:80"]
    deploy:
      labels:
        # The tasks connect to nothing outside their overlay network. DNS and replies to clients still work.
        swarmnet.policy.egress: none

  api:
    image: busybox
    command: httpd -f -p 3000
    deploy:
      labels:
        swarmnet.policy.allow: web:3000
        # The tasks may use HTTPS on the internet, but cannot reach your private networks.
        swarmnet.policy.egress: internet:443

  db:
    image: busybox
    command: httpd -f -p 5432
    deploy:
      labels:
        swarmnet.policy.allow: api:5432
        swarmnet.policy.egress: none
        # To try the rules without denying anything, add this label and read `swarmnet flows --denied`:
        # swarmnet.policy.mode: audit
