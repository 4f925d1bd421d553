name: mail
services:
  postfix:
    image: postfix:3.7
    command: sh /stack/postfix.sh
    restart: always
    depends_on: [dovecot, opendkim]
    ports: ["25:25", "587:587"]
    volumes: [".:/stack:ro", "/var/lib/maildata/queue:/var/spool/postfix"]
  dovecot:
    image: dovecot:2.3
    command: dovecot -F
    restart: always
    healthcheck: { test: doveadm service status imap-login, interval: 30s }
    ports: ["993:993"]
    volumes: [".:/stack:ro", "./dovecot.conf:/etc/dovecot/dovecot.conf:ro", "/var/lib/maildata/boxes:/srv/mail"]
  opendkim:
    image: opendkim:2.11
    command: sh -c 'busybox syslogd -n -O - & exec opendkim -f -x /stack/opendkim.conf'
    restart: always
    volumes: [".:/stack:ro", "keys:/etc/dkimkeys"]
volumes: { keys: {} }
