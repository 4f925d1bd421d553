CREATE USER roundcube PASSWORD 'pear-window-41';
CREATE USER mail PASSWORD 'fig-harbour-23';
CREATE DATABASE roundcube OWNER roundcube;
CREATE DATABASE mail OWNER mail;
\connect roundcube roundcube
\include /usr/share/roundcube/SQL/postgres.initial.sql
\connect mail mail
CREATE TABLE mailboxes (address text PRIMARY KEY, password text DEFAULT '{PLAIN}tulip-7');
INSERT INTO mailboxes VALUES ('ana@office.test'), ('ben@office.test'), ('info@office.test');
