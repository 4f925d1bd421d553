# shellcheck shell=bash disable=SC2034
# A self-hosted server with few visitors: one host with six projects of Compose. The people and their devices are on the desk.
#
#   visitors -> traefik (TLS, routes from labels) -> gitea -> db (PostgreSQL), s3 (MinIO)      the project git
#   uptime   ->                                   -> redmine (SQLite)                          the project tracker
#                                                 -> synapse -> db                             the project chat
#   thermometer -> mosquitto <-                   -> node-red                                  the project house
#                                                 -> tomcat -> db                              the project stock

NETWORK=10.73.0
HOST_PREFIX=attic
HOST_COUNT=1
# A site has about three visits a minute.
BEFORE=180
BROKEN=180
AFTER=90
PROJECTS=(proxy git tracker chat house stock)
# The programs that Debian lacks.
DOWNLOADS=$CACHE/selfhosted.downloads

# compose PROJECT ARGUMENT...
compose() { on 1 docker-compose --progress quiet --file "$STACK/$1.yml" "${@:2}"; }

# deploy PROJECT [VARIABLE=VALUE...]: the files of Compose read the variables.
deploy() { on 1 env "${@:2}" docker-compose --progress quiet --file "$STACK/$1.yml" up --detach; }

check() { python3 "$HERE/stack/desk.py" check "$DIR/desk/home/visits"; }

download_programs() {
    command -v micromamba >/dev/null || fail "micromamba is missing. It installs Traefik, Gitea and MinIO from conda-forge"
    rm -rf "$DOWNLOADS"
    micromamba create --quiet --yes --prefix "$DOWNLOADS/conda" --override-channels --channel conda-forge traefik gitea minio-server docker-compose
    install -D --target-directory "$DOWNLOADS/root/usr/bin" "$DOWNLOADS"/conda/bin/{traefik,gitea,minio}
    npm install --silent --prefix "$DOWNLOADS/root/opt/node-red" --omit=optional node-red@3.1
    python3 -m pip install --quiet --no-warn-conflicts --root-user-action ignore --python-version 3.11 --only-binary :all: \
        --target "$DOWNLOADS/root/opt/synapse" matrix-synapse psycopg2-binary
    mkdir -p "$DOWNLOADS/root/usr/share/tomcat10/lib"
    ln --symbolic /usr/share/java/postgresql.jar "$DOWNLOADS/root/usr/share/tomcat10/lib/"
}

# The tag 2 is a harmless update, and the tag 3 belongs to an outage.
create_images() {
    import_images 1 "$1" {traefik,uptime,gitea,postgres,minio,redmine,synapse,node-red,mosquitto,tomcat}:{1,2} {mosquitto,minio}:3
    docker_on 1 run --name slim --network none synapse:1 rm /usr/bin/curl
    docker_on 1 commit slim synapse:3
    docker_on 1 rm slim
} >/dev/null

# /srv is a disk with few inodes.
create_data_disk() {
    truncate --size 4G "$DIR/1/data"
    mkfs.ext4 -q -N 30000 -O ^has_journal "$DIR/1/data"
    on 1 mount -o loop,nobarrier "$DIR/1/data" /srv
    docker_on 1 run --rm --network none --volume /srv:/srv --workdir /srv debian:12 bash -ec '
        install -d -o postgres {git,chat,stock}-db
        install -d -o www-data gitea
        install -d -o 1000 node-red
        cp -a /var/lib/dbconfig-common/sqlite3/redmine/instances/default redmine'
}

create_accounts() {
    docker_on 1 exec tracker-redmine-1 bin/rails runner '
        Setting.rest_api_enabled = "1"
        admin = User.find(1)
        admin.update_column(:must_change_passwd, false)
        Token.create!(user: admin, action: "api").update_column(:value, "0" * 40)
        office = Project.create!(name: "Office", identifier: "office")
        Issue.create!(project: office, tracker: Tracker.first, author: admin, subject: "Printer")' >/dev/null
    wait_for docker_on 1 exec git-gitea-1 gitea -c /data/app.ini admin user create \
        --username ann --password made-up-pass --email ann@home.test --must-change-password=false
}

start_visitors() {
    on desk setsid --fork python3 "$STACK/desk.py" visitors "$STACK/tls" >"$DIR/desk/visitors.log" 2>&1
}

up() {
    local archive address project
    archive=$(root_archive selfhosted postgresql redmine-sqlite redmine puma sqlite3 tomcat10 libpostgresql-jdbc-java mosquitto \
        nodejs python3 git curl procps)
    if [ "$archive" -nt "$DOWNLOADS/appended" ]; then
        download_programs
        tar -C "$DOWNLOADS/root" --append --file "$archive" ./opt/{node-red,synapse} ./usr/bin/{traefik,gitea,minio} \
            ./usr/share/tomcat10/lib/postgresql.jar
        touch "$DOWNLOADS/appended"
    fi
    PATH=$PATH:$DOWNLOADS/conda/bin prepare_stack 'DNS:*.home.test'
    start_desk
    for address in 198.51.100.21 198.51.100.99; do on desk ip address add $address/32 dev lo; done
    on desk dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --local-ttl=60 --address=/home.test/$NETWORK.1
    start_host 1
    create_images "$archive"
    create_data_disk
    docker_on 1 network create edge >/dev/null
    for project in "${PROJECTS[@]}"; do deploy "$project"; done
    create_accounts
    start_visitors
}

# The outages. A comment names the public report on GitHub that an outage comes from.

# moby/moby#10613
break_inodes() { on 1 sh -c 'mkdir /srv/sessions && cd /srv/sessions && seq 40000 | xargs touch' 2>/dev/null || true; }
mend_inodes() { on 1 rm -r /srv/sessions; }

# traefik/traefik#1254
break_left_network() { deploy tracker NETWORK=backend; }
mend_left_network() { deploy tracker; }

# mbentley/docker-omada-controller#631. The heap is full, but Tomcat lives on.
break_java_heap() { on desk curl --silent --max-time 20 --cacert "$STACK/tls/ca.crt" 'https://stock.home.test/?export' || true; }
mend_java_heap() { compose stock restart tomcat; }

# Datura-ai/lium-io#1183. Docker and scope restart, and one database has no restart policy.
break_reboot_no_db() {
    local docker
    docker=$(on 1 cat /run/docker.pid)
    on 1 scope stop
    on 1 kill "$docker"
    wait_for on 1 test ! -e "/proc/$docker/root"
    start_docker 1
    start_peer 1
}
mend_reboot_no_db() { deploy chat; }

# goauthentik/authentik#2915. The new image has no curl for its health check, so Traefik drops the route.
break_check_needs_curl() { deploy chat SYNAPSE=3; }
mend_check_needs_curl() { deploy chat; }

# moby/moby#12294. A reload of the firewall removes the rules of Docker.
break_firewall_reload() { on 1 sh -ec 'iptables-save >rules; iptables --policy FORWARD DROP; iptables --flush'; }
mend_firewall_reload() { on 1 iptables-restore rules; }

# traefik/traefik#12253. In the report, the version is too old instead of too new.
break_docker_api() { deploy proxy DOCKER_API_VERSION=1.99; }
mend_docker_api() { deploy proxy; }

# bitnami/bitnami-docker-minio#52
break_s3_key() { on 1 env S3=3 S3_KEY=admin docker-compose --progress quiet --file "$STACK/git.yml" up --detach --no-deps s3; }
mend_s3_key() { deploy git; }

# koenvervloesem/ruuvitag-demo#4. The new version refuses anonymous clients.
break_broker_auth() { deploy house BROKER=3; }
mend_broker_auth() { deploy house; }

# Gitea gets a wrong password for its database.
break_edited_password() { edit_gitea 's/made-up$/wrong/'; }
mend_edited_password() { edit_gitea 's/wrong$/made-up/'; }
edit_gitea() { on 1 sed --in-place "$1" /srv/gitea/app.ini && compose git restart gitea; }

# A label sends Traefik to a wrong port.
break_label_port() { sed --in-place s/port=3000/port=3001/ "$STACK/git.yml" && deploy git; }
mend_label_port() { sed --in-place s/port=3001/port=3000/ "$STACK/git.yml" && deploy git; }

break_no_forwarding() { on 1 sysctl net.ipv4.ip_forward=0; }
mend_no_forwarding() { on 1 sysctl net.ipv4.ip_forward=1; }

# A forgotten shell holds a transaction open until the end of the outage.
break_sqlite_lock() {
    docker_on 1 exec --detach tracker-redmine-1 sh -c "{ echo .timeout 9000; echo 'BEGIN EXCLUSIVE;'; sleep $((BROKEN + 5)); } |
        sqlite3 /var/lib/dbconfig-common/sqlite3/redmine/instances/default/redmine_default"
}

# Routine work.

SECONDS_BROKEN[healthy-hour]=3600
break_healthy_hour() { :; }

break_routine_update() {
    local project
    echo TAG=2 >"$STACK/.env"
    for project in "${PROJECTS[@]}"; do deploy "$project"; done
}

break_routine_backup() {
    compose git stop db
    on 1 tar -czf backup.tgz -C /srv git-db
    sleep 20
    compose git start db
}

# The first command has a typo, and the second one leaves its container behind.
break_routine_run() {
    local run=(run --no-deps --label traefik.enable=false)
    compose git "${run[@]}" --rm gitea gitea -c /data/app.ini admin users list || true
    compose git "${run[@]}" gitea gitea -c /data/app.ini admin user list
    compose tracker "${run[@]}" --rm redmine bin/rails runner 'puts Issue.count'
}

break_routine_stop() { compose tracker stop; }
mend_routine_stop() { deploy tracker; }

# The new version of the page needs no database.
break_routine_drop_dependency() { deploy stock SHELVES=memory; }
mend_routine_drop_dependency() { deploy stock; }

# Node-RED logs a harmless error all the time.
break_routine_new_port() { deploy house PORT=1881; }
mend_routine_new_port() { deploy house; }
