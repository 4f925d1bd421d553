name: db
services:
  postgres:
    image: postgres:15
    command: postgres -c listen_addresses=*
    user: postgres
    stop_signal: SIGINT
    restart: unless-stopped
    environment: { PGDATA: /var/lib/postgresql/data }
    healthcheck: { test: pg_isready, interval: 15s, start_period: 30s }
    ports: ["5432:5432"]
    volumes: [".:/stack:ro", "data:/var/lib/postgresql"]
volumes: { data: {} }
