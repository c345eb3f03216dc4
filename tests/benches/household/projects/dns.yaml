# A DNS server with a block list.
services:
  dns:
    image: household:1
    restart: always
    command: start-dnsmasq
    ports: ["${PORT}:53/udp"]
    volumes: ["./data:/data"]
