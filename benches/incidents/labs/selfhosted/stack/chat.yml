name: chat
services:
  synapse:
    image: synapse:${SYNAPSE:-${TAG:-1}}
    restart: unless-stopped
    command:
      - sh
      - -ec
      - |
        [ -e /data/signing.key ] || python3 -m synapse.app.homeserver -c /stack/synapse.yml --generate-keys
        exec python3 -m synapse.app.homeserver -c /stack/synapse.yml
    environment: {PYTHONPATH: /opt/synapse}
    ulimits: {nofile: 256}
    labels:
      - traefik.enable=true
      - traefik.http.routers.chat.rule=Host(`chat.home.test`)
      - traefik.http.services.chat.loadbalancer.server.port=8008
    networks: [default, edge]
    volumes: [".:/stack:ro", "/srv/synapse:/data"]
    healthcheck: {test: "curl -fSs http://localhost:8008/health || exit 1", interval: 15s, timeout: 5s, start_period: 5s}
    depends_on: {db: {condition: service_healthy}}
  db: {extends: {file: db.yml, service: db}, environment: {NAME: synapse}, volumes: ["/srv/chat-db:/data"]} # no restart policy
networks: {edge: {external: true}}
