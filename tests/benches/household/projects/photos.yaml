# A photo library: its index is in PostgreSQL, and its files are on the second disk.
services:
  db:
    image: household:1
    restart: always
    command: start-postgres
    stop_signal: SIGINT
    volumes: ["./data:/data"]
  web:
    image: household:1
    restart: always
    command: serve photos
    environment: {HEAP_MB: 300, DATA_MB: "${DATA_MB}"}
    ports: ["${PORT}:80"]
    volumes: ["/srv/usb/photos:/photos"]
    depends_on: [db]
