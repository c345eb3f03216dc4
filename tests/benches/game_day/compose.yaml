name: shop
services:
  db:
    image: shop:1
    command: db
    user: postgres
    stop_signal: SIGINT
    restart: always
    volumes: ["data:/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 5s}
  web:
    image: shop:1
    command: web
    environment: {VERSION: "${VERSION:-1}"}
    restart: always
    ports: ["8080:80"]
    volumes: ["uploads:/uploads"]
    depends_on: {db: {condition: service_healthy}}
  worker:
    image: shop:1
    command: worker
    restart: always
    depends_on: {db: {condition: service_healthy}}
volumes: {data: {}, uploads: {}}
