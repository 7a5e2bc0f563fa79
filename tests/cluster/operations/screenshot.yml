# The stack in the picture of README.md. Each container answers HTTP, and calls the services in CALLS all the time.
version: "3.8"

x-app: &app
  image: alpine
  stop_signal: KILL
  command:
    - sh
    - -c
    - |
      mkdir /www && head -c "$$BYTES" /dev/zero >/www/index.html && httpd -h /www -p 80
      while sleep "$$PAUSE"; do
        for name in $$CALLS; do timeout 5 wget -q -O /dev/null "http://$$name"; done
      done

services:
  web:
    <<: *app
    environment: {BYTES: 40000, PAUSE: 0.2, CALLS: api}
    networks: [front]
    ports: ["8080:80"]
    deploy: {replicas: 3}
  admin:
    <<: *app
    environment: {BYTES: 9000, PAUSE: 0.9, CALLS: api}
    networks: [front]
    ports: ["8081:80"]
  api:
    <<: *app
    environment: {BYTES: 15000, PAUSE: 0.3, CALLS: cache db}
    networks: [front, back]
    deploy: {replicas: 4}
  mail:
    <<: *app
    environment: {BYTES: 2000, PAUSE: 0.6, CALLS: cache db}
    networks: [back]
    deploy: {replicas: 2}
  cache:
    <<: *app
    environment: {BYTES: 6000, PAUSE: 9}
    networks: [back]
    deploy: {replicas: 2}
  db:
    <<: *app
    environment: {BYTES: 30000, PAUSE: 9}
    networks: [back]

networks:
  front:
  back:
