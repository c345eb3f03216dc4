# An app that keeps its data in Redis.
services:
  db:
    image: household:1
    restart: always
    command: redis-server --dir /data --appendonly yes --protected-mode no
    volumes: ["db:/data"]
  web:
    image: household:1
    restart: always
    command: serve redis
    environment: {HEAP_MB: 40, DATA_MB: "${DATA_MB}"}
    ports: ["${PORT}:80"]
    depends_on: [db]
volumes: {db: {}}
