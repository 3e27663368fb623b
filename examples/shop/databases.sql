-- Each service owns its database, so it migrates without an administrator, in single-role mode.
create role orders login password 'orders';
create database orders owner orders;
create role billing login password 'billing';
create database billing owner billing;
