# The HTTPS example as users have copied it from release 862a0cef.
services:
  app:
    image: nginx
    restart: always
    deploy: {replicas: 2}

  proxy:
    image: traefik:v3
    command:
      - --providers.file.directory=/etc/traefik/dynamic
      - --entryPoints.web.address=:80
      - --entryPoints.websecure.address=:443
      - --ping
    healthcheck:
      test: [CMD, traefik, healthcheck, --ping]
      interval: 3s
    restart: always
    ports: ["80:80", "443:443"]
    configs: [{source: routes, target: /etc/traefik/dynamic/routes.yml}]
    secrets: [{source: certificate, target: /etc/traefik/dynamic/certificate.yml}]
    deploy:
      replicas: 2
      labels:
        swarmnet.publish.floating: ${FLOATING_ADDRESS:?name a free address}

  certificate: &certbot
    image: ${CERTBOT_IMAGE:-certbot/certbot}
    entrypoint: [python3, /renew.py]
    environment:
      DOMAIN: ${DOMAIN:?name your domain}
      ACME_SERVER: ${ACME_SERVER:-https://acme-v02.api.letsencrypt.org/directory}
      SECRET: ${COMPOSE_PROJECT_NAME}_certificate
    configs: [{source: renew, target: /renew.py}]
    volumes: ["/run/swarmnet/docker.sock:/run/docker.sock"]
    networks:
      default: {aliases: [acme]}
    depends_on: [proxy]
    deploy: &job
      mode: replicated-job
      endpoint_mode: dnsrr
      placement: {constraints: [node.role==manager]}
      restart_policy: {condition: on-failure, max_attempts: 2}

  renewal:
    <<: *certbot
    deploy:
      <<: *job
      labels:
        swarmnet.schedule: "17 3,15 * * *"

secrets:
  certificate:
    file: no-certificate.yml
    labels:
      compose.swarmnet.initial: "true"

configs:
  renew:
    file: renew.py
  routes:
    content: |
      http:
        routers:
          app: {rule: "Host(`${DOMAIN}`)", entryPoints: [websecure], service: app, tls: {}}
          acme: {rule: "PathPrefix(`/.well-known/acme-challenge/`)", entryPoints: [web], service: acme}
          redirect: {rule: "PathPrefix(`/`)", entryPoints: [web], service: app, middlewares: [https]}
        middlewares:
          https: {redirectScheme: {scheme: https}}
        services:
          app: {loadBalancer: {servers: [{url: "http://app"}]}}
          acme: {loadBalancer: {servers: [{url: "http://acme"}]}}
