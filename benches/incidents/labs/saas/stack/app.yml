name: app
x-node: &node
  image: acme/api:$API
  restart: unless-stopped
  user: nobody
  working_dir: /app
  init: true
x-node-variables: &node-variables
  NODE_ENV: production
  NODE_EXTRA_CA_CERTS: /etc/ssl/certs/ca-certificates.crt
  MONGO_URL: mongodb://10.84.0.2:27017/acme
  NATS_URL: nats://10.84.0.2:4222
x-python: &python
  image: acme/billing:$BILLING
  restart: unless-stopped
  user: nobody
  working_dir: /app
  environment:
    DATABASE_URL: mysql+pymysql://billing:made-up@10.84.0.2/billing
    BROKER_URL: redis://10.84.0.2:6379/1
    PYTHONPATH: /opt/python
    PYTHONUNBUFFERED: "1"
    SSL_CERT_FILE: /etc/ssl/certs/ca-certificates.crt
services:
  caddy:
    image: caddy:2.6
    restart: unless-stopped
    command: caddy run --config /etc/caddy/Caddyfile
    ports: ["443:443"]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro", "./tls:/etc/tls:ro", "./www:/srv:ro"]
  api:
    <<: *node
    command: node server.js
    environment:
      <<: *node-variables
      REDIS_URL: redis://10.84.0.2:6379/0
      BILLING_URL: http://billing:8000
      TRUST_PROXY: "1"
    healthcheck: { test: "curl -fsS http://127.0.0.1:3000/health", interval: 15s, timeout: 5s, start_period: 30s }
  worker:
    <<: *node
    command: node worker.js
    # Compose replaces variables in the names only if they are a list.
    environment:
      - NODE_ENV=production
      - NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
      - MONGO_URL=mongodb://10.84.0.2:27017/acme
      - NATS_URL=nats://10.84.0.2:4222
      - $WORKER_REDIS=redis://10.84.0.2:6379/0
  billing:
    <<: *python
    command: python3 -m uvicorn main:app --host 0.0.0.0 --port 8000 --timeout-graceful-shutdown 3
    healthcheck: { test: "curl -fsS http://127.0.0.1:8000/health", interval: 15s, timeout: 5s, start_period: 30s }
  billing-worker:
    <<: *python
    command: python3 -m celery -A tasks worker --concurrency 2 --loglevel INFO
  # In production, cron would start it.
  backup:
    <<: *node
    restart: "no"
    profiles: [jobs]
    command: node admin.js backup
    environment: *node-variables
