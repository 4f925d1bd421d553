<?php
$config['db_dsnw'] = 'pgsql://roundcube:' . getenv('DB_PASSWORD') . '@db.office.test/roundcube';
$config['imap_host'] = 'ssl://mail.office.test:993';
$config['smtp_host'] = 'tls://mail.office.test:587';
$config['imap_conn_options'] = $config['smtp_conn_options'] = ['ssl' => ['cafile' => '/stack/tls/ca.crt']];
$config['des_key'] = 'only-for-this-laboratory';
$config['log_driver'] = 'stdout';
