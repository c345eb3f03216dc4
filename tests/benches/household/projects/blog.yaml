# WordPress with MariaDB.
services:
  db:
    image: household:1
    restart: always
    command: start-mariadb
    volumes: ["db:/data"]
  web:
    image: household:1
    restart: always
    command: start-wordpress
    stop_signal: SIGINT
    ports: ["${PORT}:80"]
    depends_on: [db]
volumes: {db: {}}
