# A web app and its database. The password is a secret, so it is neither in this file nor in `docker inspect`.
#
#   head -c 24 /dev/urandom | base64 | docker secret create db_password -
#   docker stack deploy -c web-and-database.yml site
version: "3.8"

services:
  web:
    # Put your app's image here. It finds the database by the name `db`.
    image: nginx
    environment:
      DB_HOST: db
      DB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    # Every node answers at port 8080.
    ports: ["8080:80"]
    deploy:
      replicas: 2
      # In a rolling update, the new task serves before the old one stops.
      update_config: {order: start-first}
      labels:
        # The app starts when the database is healthy.
        swarmnet.after: db

  db:
    image: mariadb:10.11
    environment:
      MYSQL_DATABASE: site
      MYSQL_ROOT_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    # The volume is on one node. If that node fails, the task waits for it, and does not start with an empty volume.
    volumes: ["data:/var/lib/mysql"]
    # The database may take this long to write its files before it is killed.
    stop_grace_period: 2m
    healthcheck:
      test: MYSQL_PWD=$$(cat /run/secrets/db_password) mariadb -h 127.0.0.1 -u root -e 'SELECT 1'
      interval: 5s
      start_period: 2m

secrets:
  db_password: {external: true}

volumes:
  data:
