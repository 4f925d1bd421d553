# shellcheck shell=bash disable=SC2034
# The mail, wiki and calendar of a small office, in three Compose projects.
#
#                        host 1                                            host 2
#   browsers ---> web/proxy (nginx) -+-> web/roundcube ---------------> mail/dovecot <------ phones
#                                    +-> web/dokuwiki  \               /    ^
#                                    +-> web/radicale   v             /     | logins, delivery
#                                                  db/postgres <-----+- mail/postfix <------ phones, other mail servers
#                                                                           +-> mail/opendkim, and a DNS blocklist on the desk
# shellcheck disable=SC2016 # Other shells expand these strings.
NETWORK=10.76.0
HOST_PREFIX=office
BEFORE=75
BROKEN=150
AFTER=60
NAMES='DNS:*.office.test'
DOWNLOADS=$CACHE/mail.downloads
# The disk of host 2 for the mailboxes and the queue.
DATA=/var/lib/maildata

# compose PROJECT ARGUMENT...
compose() { on "$([ "$1" = mail ] && echo 2 || echo 1)" docker-compose --progress quiet --file "$STACK/$1.yml" "${@:2}"; }
sql() { docker_on 1 exec db-postgres-1 psql --quiet --set ON_ERROR_STOP=1 "$@"; }
reload_proxy() { docker_on 1 kill --signal HUP web-proxy-1; }
reload_dovecot() { docker_on 2 exec mail-dovecot-1 doveadm reload; }
reload_mail() { reload_dovecot && docker_on 2 exec mail-postfix-1 postfix reload; }
in_wiki() { docker_on 1 exec --interactive --workdir /var/lib/dokuwiki web-dokuwiki-1 sh -ec "$1"; }
in_calendar() { docker_on 1 run --rm -u radicale -v web_calendars:/d -w /d/collections/collection-root/ana/team debian:12 sh -ec "$1"; }
visitors() { on desk setsid "${@:2}" python3 "$STACK/visitors.py" "$1"; }

up() {
    local archive container
    archive=$(root_archive mail nginx-light php-fpm roundcube-{core,pgsql} dbconfig-no-thanks dokuwiki radicale postgresql \
        postfix{,-pgsql} dovecot-{imapd,lmtpd,pgsql} opendkim busybox curl procps)
    [ -e "$DOWNLOADS/bin/postgres" ] ||
        micromamba create --quiet --yes --prefix "$DOWNLOADS" --override-channels --channel conda-forge docker-compose postgresql=17
    PATH=$DOWNLOADS/bin:$PATH prepare_stack "$NAMES"
    tee "$STACK"/tls/{site,imap}.crt <"$STACK/tls/90.crt" >/dev/null
    : >"$STACK/blocklist"

    start_desk
    on desk dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --local-ttl=60 --addn-hosts="$STACK/blocklist" \
        --address=/{webmail,wiki,calendar,db}.office.test/$NETWORK.1 --address=/mail.office.test/$NETWORK.2 \
        --txt-record='254.0.76.10.zen.blocklist.test,Error: open resolver'
    start_host 1
    start_host 2
    import_images 1 "$archive" nginx:1.22 roundcube:1.6.{5,6} dokuwiki:2022 radicale:3.1 postgres:15
    import_images 2 "$archive" postfix:3.7 dovecot:2.3 opendkim:2.11
    container=$(docker_on 1 create debian:12 true)
    tar -C / -c "${DOWNLOADS#/}"/{bin/postgres,lib,share} | docker_on 1 cp - "$container:/"
    docker_on 1 commit -c "ENV VERSION=17 PATH=$DOWNLOADS/bin:/usr/lib/postgresql/15/bin:/usr/bin" "$container" postgres:17 >/dev/null
    docker_on 1 rm "$container" >/dev/null

    compose db run --rm postgres sh -ec 'initdb --encoding UTF8; echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"' &>/dev/null
    compose db up --detach --wait
    sql --file /stack/init.sql
    truncate --size 200M "$DIR/2/maildata"
    on 2 sh -ec "mkfs.ext4 -q ../maildata; mkdir $DATA; mount -o loop ../maildata $DATA; mkdir $DATA/queue
        install -d -o mail -g mail $DATA/boxes $DATA/backups; head -c 24M /dev/urandom >$DATA/boxes/archive"
    compose mail run --rm --user opendkim opendkim openssl genrsa -out /etc/dkimkeys/mail.private 2048
    compose mail up --detach
    compose web run --rm --user root radicale chown -R radicale /var/lib/radicale
    compose web up --detach --wait
    in_wiki 'install -o www-data /dev/stdin data/pages/start.txt' <<<'====== Office handbook ======'
    visitors forever --fork >"$DIR/visitors.log" 2>&1
}

check() { visitors check; }

# simple-login/app#2675: the blocklist answers every query with an error code, which Postfix takes for a listing.
blocklist() { echo "$1" >"$STACK/blocklist" && on desk sh -c 'kill -HUP "$(cat /run/dnsmasq.pid)"'; }
break_blocklist() { blocklist '127.255.255.254 254.0.76.10.zen.blocklist.test'; }
mend_blocklist() { blocklist ''; }

# Kozea/Radicale#1925: an imported calendar is so large that Radicale is killed for lack of memory when it handles it.
break_calendar_import() {
    in_calendar '{ printf DESCRIPTION:; head -c 1500K /dev/urandom | base64 | sed "s/^/ /"; } >/tmp/scan
        for n in $(seq 40); do sed -e "s/^UID:/&scan$n/" -e "/^SUMMARY/r /tmp/scan" meeting.ics >.new; mv .new "scan$n.ics"; done'
}
mend_calendar_import() { in_calendar 'find . -name "scan*.ics" -delete' && compose web restart radicale; }

# modoboa/modoboa#3092: the certificate is renewed on disk, but Dovecot is not reloaded and serves the old one past its end.
break_certificate() {
    cp "$STACK"/tls/{0,imap}.crt
    reload_dovecot
    wait_for on desk sh -c "openssl s_client -connect mail.office.test:993 </dev/null 2>&1 | grep 'has expired'"
    cp "$STACK"/tls/{90,imap}.crt
}
mend_certificate() { reload_dovecot; }

# sovereign/sovereign#218 (in a comment): Roundcube is deployed with a database password that is not the one which PostgreSQL has.
deploy_web() { sed -i "$1" "$STACK/web.yml" && compose web up --detach && reload_proxy; }
break_database_password() { deploy_web 's/DB_PASSWORD: .*/DB_PASSWORD: plum-lantern-88/'; }
mend_database_password() { deploy_web 's/DB_PASSWORD: .*/DB_PASSWORD: pear-window-41/'; }

# zammad/zammad-docker-compose#315: an update brings a new major version of PostgreSQL, which refuses the old data directory.
deploy_db() { sed -i "s/image: .*/image: postgres:$1/" "$STACK/db.yml" && compose db up --detach; }
break_database_update() { deploy_db 17; }
mend_database_update() { deploy_db 15 && wait_for sql -c SELECT && reload_mail; }

# wader/postfix-relay#7: Postfix refuses mail because the disk of its queue is full. Here, a backup job never deletes its archives.
break_disk() {
    docker_on 2 run --detach --name mail-backup --user mail --volume $DATA:/data debian:12 \
        sh -c 'while :; do tar -C /data -cf "/data/backups/$(date +%s).tar" boxes && echo saved || sleep 30; sleep 2; done'
}
mend_disk() { docker_on 2 rm --force mail-backup && on 2 find $DATA/backups -type f -delete; }

# mailcow/mailcow#249: the signing key becomes readable for all, so OpenDKIM refuses it, and Postfix defers what users send.
break_dkim_key() { docker_on 2 exec mail-opendkim-1 chmod 664 /etc/dkimkeys/mail.private; }
mend_dkim_key() { docker_on 2 exec mail-opendkim-1 chmod 600 /etc/dkimkeys/mail.private; }

# captainzero93/security_harden_linux#10: a hardening script turns off IP forwarding, which cuts off the containers of the host.
break_hardening() { on 2 sysctl --write net.ipv4.ip_forward=0; }
mend_hardening() { on 2 sysctl --write net.ipv4.ip_forward=1 && reload_mail; }

# docker-mailserver/docker-mailserver#1165: the devices behind one address use up the IMAP connections that one account may have.
break_imap_devices() { visitors devices --fork >>"$DIR/visitors.log" 2>&1; }
mend_imap_devices() { on desk sh -c 'kill "$(cat devices.pid)"'; }

# un-fao/GeoID#1233: a schema change waits for a forgotten transaction, and every reader of the table waits behind it.
break_migration() {
    docker_on 1 exec --detach --interactive --tty db-postgres-1 psql mail -c BEGIN -c 'SELECT count(*) FROM mailboxes' -f -
    sleep 2
    docker_on 1 exec --detach db-postgres-1 psql mail -c 'ALTER TABLE mailboxes ADD COLUMN quota bigint'
}
mend_migration() {
    sql -c "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'psql' AND datname = 'mail'"
    sql mail -c 'ALTER TABLE mailboxes DROP COLUMN IF EXISTS quota'
}

# medic/cht-core#8205: two containers swap their addresses in a restart, and nginx keeps the addresses that it looked up at its start.
break_restart_order() {
    local names
    names=$(docker_on 1 inspect --format '{{.NetworkSettings.Networks.web_default.IPAddress}} {{.Name}}' web-{dokuwiki,radicale}-1)
    compose web stop dokuwiki radicale
    sort --version-sort --reverse <<<"$names" | cut -d / -f 2 | on 1 xargs -n 1 docker start
}
mend_restart_order() { reload_proxy; }

# dokuwiki/dokuwiki#3643: someone installs a plugin that was written for an old DokuWiki, and every page ends in a fatal error.
break_wiki_plugin() {
    in_wiki 'install -D -m 644 /dev/stdin lib/plugins/linebreak/action.php' \
        <<<'<?php class action_plugin_linebreak extends DokuWiki_Action_Plugin { function register(&$controller) {} }'
}
mend_wiki_plugin() { in_wiki 'rm -r lib/plugins/linebreak' </dev/null; }

break_routine_backup() {
    docker_on 1 exec db-postgres-1 pg_dumpall | gzip >"$DIR/1/home/databases.sql.gz"
    docker_on 2 run --rm --volume $DATA:/data:ro --volume "$DIR/2/home:/out" debian:12 tar -C /data -czf /out/boxes.tgz boxes || [ $? = 1 ]
}
mend_routine_backup() { rm "$DIR/1/home/databases.sql.gz" "$DIR/2/home/boxes.tgz"; }

break_routine_certificate_renewal() (
    cd "$STACK/tls" || exit
    openssl x509 -req -in csr -CA ca.crt -CAkey ca.key -days 90 -out renewed.crt -extfile <(echo "subjectAltName=$NAMES")
    cp renewed.crt site.crt && cp renewed.crt imap.crt && reload_proxy && reload_mail
)

break_routine_database_maintenance() { docker_on 1 exec db-postgres-1 sh -c 'vacuumdb --all --analyze && reindexdb --concurrently mail'; }

# Each run changes to the other of two versions.
break_routine_webmail_update() { deploy_web 's/roundcube:1.6.5/roundcube:1.6.6/; t; s/roundcube:1.6.6/roundcube:1.6.5/'; }
