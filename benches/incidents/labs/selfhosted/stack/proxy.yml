name: proxy
services:
  traefik:
    image: traefik:${TAG:-1}
    restart: unless-stopped
    command:
      - traefik
      - --providers.docker
      - --providers.docker.exposedbydefault=false
      - --providers.docker.network=edge
      - --ping
      - --providers.file.filename=/stack/tls.yml
      - --entrypoints.web.address=:443
      - --entrypoints.web.http.tls
      - --accesslog
      - --global.checknewversion=false
    environment: [DOCKER_API_VERSION]
    ports: ["443:443"]
    networks: [edge]
    volumes: [".:/stack:ro", "/var/run/docker.sock:/var/run/docker.sock:ro"]
  uptime: # asks through the front door, as Uptime Kuma would
    image: uptime:${TAG:-1}
    restart: unless-stopped
    command: python3 -u /stack/desk.py uptime /stack/tls
    init: true
    volumes: [".:/stack:ro"]
networks: {edge: {external: true}}
