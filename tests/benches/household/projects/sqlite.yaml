# An app that keeps its data in SQLite.
services:
  web:
    image: household:1
    restart: always
    command: serve sqlite
    environment: {HEAP_MB: 210, DATA_MB: "${DATA_MB}"}
    ports: ["${PORT}:80"]
    volumes: ["./data:/data"]
