name: git
services:
  gitea:
    image: gitea:${TAG:-1}
    restart: unless-stopped
    user: www-data
    command: [sh, -c, "[ -e /data/app.ini ] || cp /stack/gitea.ini /data/app.ini; exec gitea -c /data/app.ini web"]
    environment: {GITEA_WORK_DIR: /data, HOME: /data, USER: www-data}
    expose: [2222, 3000]
    labels:
      - traefik.enable=true
      - traefik.http.routers.git.rule=Host(`git.home.test`)
      - traefik.http.services.git.loadbalancer.server.port=3000
    networks: [default, edge]
    volumes: [".:/stack:ro", "/srv/gitea:/data"]
    depends_on: {db: {condition: service_healthy}, s3: {condition: service_healthy}}
  db: {extends: {file: db.yml, service: db}, restart: unless-stopped, environment: {NAME: gitea}, volumes: ["/srv/git-db:/data"]}
  s3:
    image: minio:${S3:-${TAG:-1}}
    restart: unless-stopped
    command: minio server /data
    environment: {MINIO_UPDATE: "off", MINIO_ROOT_USER: "${S3_KEY:-gitea}", MINIO_ROOT_PASSWORD: made-up-secret}
    volumes: ["/srv/s3:/data"]
    healthcheck: {test: "curl -fsS http://127.0.0.1:9000/minio/health/live", interval: 15s, timeout: 5s, start_period: 120s}
networks: {edge: {external: true}}
