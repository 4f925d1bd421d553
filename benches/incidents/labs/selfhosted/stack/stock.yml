name: stock
services:
  tomcat:
    image: tomcat:${TAG:-1}
    restart: unless-stopped
    command: /usr/share/tomcat10/bin/catalina.sh run
    environment:
      CATALINA_BASE: /var/lib/tomcat10
      CATALINA_TMPDIR: /tmp
      JAVA_OPTS: -Xmx96m -XX:TieredStopAtLevel=1
      SHELVES: ${SHELVES:-database}
    labels:
      - traefik.enable=true
      - traefik.http.routers.stock.rule=Host(`stock.home.test`)
      - traefik.http.services.stock.loadbalancer.server.port=8080
    networks: [default, edge]
    volumes: ["./logging.properties:/etc/tomcat10/logging.properties:ro", "./stock:/var/lib/tomcat10/webapps/ROOT:ro"]
    depends_on: {db: {condition: service_healthy}}
  db: {extends: {file: db.yml, service: db}, restart: unless-stopped, environment: {NAME: stock}, volumes: ["/srv/stock-db:/data"]}
networks: {edge: {external: true}}
