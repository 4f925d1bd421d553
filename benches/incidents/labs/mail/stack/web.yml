name: web
services:
  proxy:
    image: nginx:1.22
    command: nginx -c /stack/nginx.conf
    restart: unless-stopped
    depends_on: [roundcube, dokuwiki, radicale]
    ports: ["443:443"]
    volumes: [".:/stack:ro"]
  roundcube:
    image: roundcube:1.6.5
    command: php-fpm8.2 --nodaemonize --fpm-config /stack/fpm.conf
    restart: unless-stopped
    environment:
      DB_PASSWORD: pear-window-41
    volumes: [".:/stack:ro", "./roundcube.php:/etc/roundcube/config.inc.php:ro"]
  dokuwiki:
    image: dokuwiki:2022
    command: php-fpm8.2 --nodaemonize --fpm-config /stack/fpm.conf
    restart: unless-stopped
    volumes: [".:/stack:ro", "wiki:/var/lib/dokuwiki"]
  radicale:
    image: radicale:3.1
    command: >-
      radicale --config --hosts 0.0.0.0:5232 --logging-level info --storage-filesystem-folder /var/lib/radicale/collections
      --auth-type htpasswd --auth-htpasswd-filename /stack/htpasswd --auth-htpasswd-encryption plain
    user: radicale
    restart: unless-stopped
    mem_limit: 128m
    healthcheck: { test: "curl --fail --silent --output /dev/null http://localhost:5232/.web/", interval: 30s, start_period: 30s }
    volumes: [".:/stack:ro", "calendars:/var/lib/radicale"]
volumes: { wiki: {}, calendars: {} }
