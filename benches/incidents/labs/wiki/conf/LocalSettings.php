<?php
$wgSitename = 'Wiki';
$wgServer = 'http://wiki.example.test';
$wgScriptPath = '';
$wgSecretKey = 'made-up';
$wgCacheDirectory = '/tmp/mediawiki';
$wgJobRunRate = 0;
wfLoadSkin( 'MonoBook' );
$wgDefaultSkin = 'monobook';

$wgDBtype = 'postgres';
$wgDBserver = getenv( 'DB_HOST' );
$wgDBname = 'wiki';
$wgDBuser = 'wiki';
$wgDBpassword = 'made-up';
$wgDBmwschema = 'mediawiki';

$wgMainCacheType = CACHE_MEMCACHED;
$wgMemCachedServers = [ getenv( 'MEMCACHED' ) ];

// Pictures come from a shared repository outside, as with InstantCommons.
$wgForeignFileRepos[] = [
	'class' => ForeignAPIRepo::class,
	'name' => 'commons',
	'apibase' => 'http://commons.media.test/api.php',
];

// All images of the lab have the same files. This stands for a release that no longer ships an extension which the wiki loads.
if ( getenv( 'VERSION' ) === '1.40' ) {
	wfLoadExtension( 'ImageLink' );
}
