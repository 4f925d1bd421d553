# shellcheck shell=bash disable=SC2034
# MediaWiki from Debian's packages. The customers and a shared repository of pictures are on the desk.
#
#   customers -> caddy -> squid -> mediawiki x2 (Apache) -> postgres, memcached, ldap, commons.media.test
#                      -> api (MediaWiki for bots)       -> postgres, memcached
#                         jobrunner                      -> postgres, memcached
#
#   wiki1: the project site (caddy, squid, mediawiki, memcached)
#   wiki2: the project backend (postgres, ldap, api, jobrunner)

NETWORK=10.81.0
HOST_PREFIX=wiki
# A copy of ./conf that all users of the containers can read.
CONF=$DIR/conf
MEDIAWIKI=(--user www-data --env MW_CONFIG_FILE=/conf/LocalSettings.php)

check() { python3 "$HERE/desk.py" check "$DIR/desk/home/visits"; }

# server HOST PROJECT SERVICE NUMBER ARGUMENT... The variable DOCKER_NETWORK can replace the network of the project.
server() {
    service "${@:1:4}" --network "${DOCKER_NETWORK:-$2_default}" --network-alias "$3" --restart unless-stopped \
        --volume "$CONF:/conf:ro" "${@:5}"
}

# mediawiki_replica NUMBER VERSION
mediawiki_replica() {
    server 1 site mediawiki "$1" --ip "10.84.0.20$1" "${MEDIAWIKI[@]}" --env DB_HOST=db.example.test --env MEMCACHED=memcached:11211 \
        "mediawiki:$2" apache2 -f /conf/apache.conf -DFOREGROUND
}

# deploy_mediawiki VERSION: replaces one replica after the other.
deploy_mediawiki() {
    mediawiki_replica 1 "$1"
    sleep 5
    mediawiki_replica 2 "$1"
}

# deploy_api VERSION
deploy_api() {
    server 2 backend api 1 --publish 8080:80 "${MEDIAWIKI[@]}" --env DB_HOST=postgres --env MEMCACHED=cache.example.test:11211 \
        "mediawiki:$1" apache2 -f /conf/apache.conf -DFOREGROUND
}

# deploy_jobrunner WORKERS
deploy_jobrunner() {
    server 2 backend jobrunner 1 --stop-timeout 1 "${MEDIAWIKI[@]}" --env DB_HOST=postgres --env MEMCACHED=cache.example.test:11211 \
        --env WORKERS="$1" mediawiki:1.39 sh /conf/jobrunner.sh
}

# deploy_postgres VERSION
deploy_postgres() {
    server 2 backend postgres 1 --publish 5432:5432 --user postgres --volume backend_pgdata:/var/tmp --env PGDATA=/var/tmp/pg \
        --stop-signal INT "postgres:$1" sh /conf/postgres.sh
}

# deploy_ldap VERSION OPEN_FILES
deploy_ldap() {
    server 2 backend ldap 1 --publish 389:389 --memory 12m --memory-swap 12m --ulimit "nofile=$2" "openldap:$1" sh -c '
        [ -e /var/tmp/data.mdb ] || slapadd -f /conf/slapd.conf -l /conf/people.ldif
        exec slapd -d 0 -f /conf/slapd.conf -h ldap://0.0.0.0'
}

# Like the usual images of Squid, this one prepares the cache before each start.
deploy_squid() {
    server 1 site squid 1 --init --user proxy squid:5 sh -c 'squid -N -z -f /conf/squid.conf && exec squid -N -f /conf/squid.conf'
}

psql() { docker_on 2 exec backend-postgres-1 psql --quiet --host /tmp --command "$1"; }

up() {
    local archive address
    archive=$(root_archive wiki caddy squid apache2 libapache2-mod-php mediawiki php-{pgsql,curl,intl} memcached postgresql slapd \
        ldap-utils curl procps)
    cp -r "$HERE/conf" "$CONF"
    chmod -R a+rX "$CONF"
    start_desk
    for address in 203.0.113.20 198.51.100.7; do on desk ip address add $address/32 dev lo; done
    on desk setsid --fork python3 "$HERE/desk.py" serve >"$DIR/desk/serve.log" 2>&1
    start_host 1
    start_host 2
    import_images 1 "$archive" caddy:2.6 squid:5 memcached:1.6 mediawiki:{1.39,1.39.1,1.40}
    import_images 2 "$archive" postgres:{15.0,15.1} openldap:{2.5.12,2.5.13} mediawiki:{1.39,1.40}
    {
        docker_on 1 network create --subnet 10.84.0.0/24 site_default
        docker_on 2 network create --subnet 10.85.0.0/24 backend_default
        docker_on 2 network create --subnet 10.86.0.0/24 backend_public
    } >/dev/null

    deploy_postgres 15.0
    deploy_ldap 2.5.12 1024
    server 1 site memcached 1 --publish 11211:11211 --user memcache memcached:1.6 memcached --listen 0.0.0.0 --threads 2
    wait_for psql "create user wiki password 'made-up'"
    psql 'create database wiki owner wiki'
    docker_on 2 run --rm --network backend_default mediawiki:1.39 php /usr/share/mediawiki/maintenance/install.php --confpath /tmp \
        --dbtype postgres --dbserver postgres --dbname wiki --dbuser wiki --dbpass made-up --pass made-up-as-well Wiki Admin >/dev/null
    deploy_api 1.39
    deploy_jobrunner 1
    deploy_mediawiki 1.39
    deploy_squid
    server 1 site caddy 1 --publish 80:80 caddy:2.6 caddy run --config /conf/Caddyfile --adapter caddyfile
    on desk setsid --fork python3 "$HERE/desk.py" customers >"$DIR/desk/customers.log" 2>&1
}

# The outages. A comment names the public report on GitHub that an outage comes from.

# WolfgangFahl/pymediawikidocker#117. The settings load an extension that the new release does not have.
break_missing_extension() { deploy_mediawiki 1.40; }
mend_missing_extension() { deploy_mediawiki 1.39; }

# privacyidea/privacyidea#505, Uninett/nav#903. The directory takes connections and never answers, and its clients have no timeout.
break_ldap_hangs() { on 2 kill -STOP "$(pid_of 2 backend-ldap-1)"; }
mend_ldap_hangs() { on 2 kill -CONT "$(pid_of 2 backend-ldap-1)"; }

# osixia/container-openldap#259, moby/moby#8231. slapd takes memory for each file that it may open, and the new release may open many.
break_ldap_oom() { deploy_ldap 2.5.13 20000; }
mend_ldap_oom() { deploy_ldap 2.5.12 1024; }

# After lucaslorentz/caddy-docker-proxy#290. A container comes back in another network than its server. The other clients are fine.
break_wrong_network() { DOCKER_NETWORK=backend_public deploy_api 1.39; }
mend_wrong_network() { deploy_api 1.39; }

# kartoza/docker-postgis#96. A new image of the database turns away the clients of the other host.
break_access_rule_lost() { deploy_postgres 15.1; }
mend_access_rule_lost() { deploy_postgres 15.0; }

# hangfire-postgres/Hangfire.PostgreSql#124. Too many background workers take all connections of the database.
break_too_many_workers() { deploy_jobrunner 17; }
mend_too_many_workers() { deploy_jobrunner 1; }

# mattermost/docker#181. PostgreSQL needs a process for each connection, and a limit leaves no room for them.
break_pids_limit() { docker_on 2 update --pids-limit 7 backend-postgres-1; }
mend_pids_limit() { docker_on 2 update --pids-limit -1 backend-postgres-1; }

# openstreetmap/operations#466. Pages wait for the shared repository of pictures.
break_commons_slow() { touch "$DIR/desk/home/commons-slow"; }
mend_commons_slow() { rm -f "$DIR/desk/home/commons-slow"; }

# exentriquesolutions/nip.io#2. A name that the application depends on vanishes from DNS.
break_dns_record_lost() { touch "$DIR/desk/home/lost-db.example.test"; }
mend_dns_record_lost() { rm -f "$DIR/desk/home/lost-db.example.test"; }

# debops/debops#1306: a backup stops the directory and does not start it again. CanastaWiki/Canasta#26: meanwhile, the wiki for bots gets
# a release in which an extension does not load.
break_two_causes() {
    docker_on 2 stop backend-ldap-1
    deploy_api 1.40
}
mend_two_causes() {
    docker_on 2 start backend-ldap-1
    deploy_api 1.39
}

# Routine work.

break_routine_rolling_deploy() { deploy_mediawiki 1.39.1; }
mend_routine_rolling_deploy() { deploy_mediawiki 1.39; }

break_routine_cache_restart() { docker_on 1 restart site-memcached-1; }

# Somebody runs an import, as with `docker-compose run`, and names a file that does not exist.
break_routine_failed_job() {
    local label=--label=com.docker.compose
    docker_on 2 run --detach --name backend-jobrunner-run-1 "$label.project=backend" "$label.service=jobrunner" "$label.oneoff=True" \
        --network backend_default --volume "$CONF:/conf:ro" "${MEDIAWIKI[@]}" --env DB_HOST=postgres \
        --env MEMCACHED=cache.example.test:11211 mediawiki:1.39 php /usr/share/mediawiki/maintenance/importDump.php /tmp/pages.xml
}
mend_routine_failed_job() { remove 2 backend-jobrunner-run-1; }
