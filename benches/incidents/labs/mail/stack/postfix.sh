#!/bin/sh
set -e
printf '%s\n' 'hosts = db.office.test' 'dbname = mail' 'user = mail' 'password = fig-harbour-23' \
    "query = SELECT 1 FROM mailboxes WHERE address = '%s'" >/etc/postfix/mailboxes.cf
postconf myhostname=mail.office.test mydestination= mynetworks=127.0.0.0/8 inet_protocols=ipv4 maillog_file=/dev/stdout \
    virtual_mailbox_domains=office.test virtual_mailbox_maps=pgsql:/etc/postfix/mailboxes.cf virtual_transport=lmtp:inet:dovecot:24 \
    smtpd_tls_cert_file=/stack/tls/site.crt smtpd_tls_key_file=/stack/tls/key smtpd_sasl_type=dovecot smtpd_sasl_path=inet:dovecot:12345 \
    smtpd_milters=inet:opendkim:8891 'smtpd_recipient_restrictions=permit_sasl_authenticated, reject_rbl_client zen.blocklist.test'
postconf -M 'submission/inet=submission inet n - n - - smtpd -o smtpd_sasl_auth_enable=yes -o smtpd_tls_security_level=encrypt'
# An smtpd process keeps the answers of the blocklist and its connection to Dovecot for as long as it lives.
postconf -P smtp/inet/max_use=1 submission/inet/max_use=1
postconf -F '*/*/chroot=n'
exec postfix start-fg
