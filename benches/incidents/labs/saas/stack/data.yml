name: data
services:
  # Nobody has noticed that it has no restart policy.
  mongo:
    image: mongo:latest
    command: /opt/conda/bin/mongod --dbpath /data --bind_ip_all --wiredTigerCacheSizeGB 1.5
    mem_limit: $MONGO_MEMORY
    memswap_limit: $MONGO_MEMORY
    ports: ["10.84.0.2:27017:27017"]
    volumes: ["$MONGO_VOLUME:/data"]
  mariadb:
    image: mariadb:10.11
    restart: unless-stopped
    command: bash /start.sh
    ports: ["10.84.0.2:3306:3306"]
    volumes: ["mariadb:/data", "./mariadb.sh:/start.sh:ro"]
  valkey:
    image: valkey/valkey:$PATCH
    restart: unless-stopped
    command: valkey-server --dir /data --protected-mode no
    environment: [PATH=/opt/conda/bin]
    ports: ["10.84.0.2:6379:6379"]
    volumes: ["valkey:/data"]
  nats:
    image: nats:2.9.$PATCH
    restart: unless-stopped
    command: nats-server
    ports: ["10.84.0.2:4222:4222"]
volumes: { mongo: {}, mongodb: {}, mariadb: {}, valkey: {} }
