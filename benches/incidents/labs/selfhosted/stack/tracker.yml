name: tracker
services:
  redmine:
    image: redmine:${TAG:-1}
    user: www-data
    working_dir: /usr/share/redmine
    environment: {RAILS_ENV: production, RAILS_LOG_TO_STDOUT: "1", RAILS_SERVE_STATIC_FILES: "1", REDMINE_INSTANCE: default, HOME: /tmp}
    volumes: ["/srv/redmine:/var/lib/dbconfig-common/sqlite3/redmine/instances/default"]
    restart: always
    command: puma -b tcp://0.0.0.0:3000
    labels:
      - traefik.enable=true
      - traefik.http.routers.tracker.rule=Host(`tracker.home.test`)
      - traefik.http.services.tracker.loadbalancer.server.port=3000
    networks: [default, "${NETWORK:-edge}"]
networks: {edge: {external: true}, backend: {}}
