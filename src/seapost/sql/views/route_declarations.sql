-- Purpose: the routes and payload schemas that each application last applied.
create view seapost.route_declarations as
select d.application, d.declaration, d.changed_at from seapost.route_declaration as d;
