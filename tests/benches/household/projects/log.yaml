# An app with a log in a folder. It is idle unless its client writes.
services:
  web:
    image: household:1
    restart: always
    command: serve log
    environment: {HEAP_MB: 70}
    ports: ["${PORT}:80"]
    volumes: ["${FOLDER}:/data"]
