-- Purpose: drops what kept a schedule's runs from overlapping before limit keys did.

drop function if exists seapost.schedule_is_held;  -- it takes a row of the table
drop table seapost.schedule_turn;
alter table seapost.destination_setting drop column tick_members;
