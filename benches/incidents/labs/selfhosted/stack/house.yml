name: house
services:
  node-red:
    image: node-red:${TAG:-1}
    restart: unless-stopped
    user: "1000"
    command: node /opt/node-red/node_modules/node-red/red.js --port ${PORT:-1880} --userDir /data /stack/flows.json
    labels:
      - traefik.enable=true
      - traefik.http.routers.house.rule=Host(`house.home.test`)
      - traefik.http.services.house.loadbalancer.server.port=${PORT:-1880}
    networks: [default, edge]
    volumes: [".:/stack:ro", "/srv/node-red:/data"]
    healthcheck: {test: "curl -fsS -o /dev/null http://localhost:${PORT:-1880}/", interval: 30s}
  mosquitto:
    image: mosquitto:${BROKER:-${TAG:-1}}
    restart: unless-stopped
    command:
      - sh
      - -ec
      - |
        echo listener 1883 >/tmp/conf
        [ $$VERSION = 3 ] || echo allow_anonymous true >>/tmp/conf
        exec mosquitto -c /tmp/conf
    ports: ["1883:1883"]
networks: {edge: {external: true}}
